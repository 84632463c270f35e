#!/bin/bash
# Stands in for systemctl on the machines of machine.ts, which have no systemd. It starts a service as systemd would: with the unit's
# User, Environment, EnvironmentFile, StateDirectory and ExecStart, and nothing of the caller's environment.
set -eu

setting() { sed -n "s/^$1=//p" "/etc/systemd/system/$unit"; }

start() {
  local user command as_user variables=()
  user=$(setting User)
  [[ -z $(setting EnvironmentFile) ]] || mapfile -t variables <"$(setting EnvironmentFile)"
  variables+=($(setting Environment))
  [[ -z $(setting StateDirectory) ]] || install -d -o "$user" -m "$(setting StateDirectoryMode)" "/var/lib/$(setting StateDirectory)"
  # In a unit, `$$` and `%%` stand for `$` and `%`.
  eval "command=($(setting ExecStart | sed 's/\$\$/$/g; s/%%/%/g'))"
  as_user=(setpriv --reuid "$user" --regid "$user" --clear-groups env -i -C / PATH="$PATH" TMPDIR=/var/tmp "${variables[@]}")
  command=("${as_user[@]}" "${command[@]}")
  rm -f "/run/$unit.status"
  (
    "${command[@]}" &
    echo $! >"/run/$unit.pid"
    wait $! && echo 0 >"/run/$unit.status" || echo $? >"/run/$unit.status"
  ) </dev/null >>"/var/log/$unit" 2>&1 &
}

# Signals only the main process, like KillMode=mixed, and fails unless it exits with 0.
stop() {
  [[ -e /run/$unit.pid ]] || return 0
  kill "$(<"/run/$unit.pid")"
  rm "/run/$unit.pid"
  until [[ -s /run/$unit.status ]]; do sleep 0.1; done
  return "$(<"/run/$unit.status")"
}

unit=${*: -1}
[[ $unit == *.* ]] || unit+=.service
[[ -e /etc/systemd/system/$unit ]] || { echo "There is no unit $unit." >&2 && exit 5; }
# A timer starts its service once.
unit=${unit/%.timer/.service}
case ${*:1:$#-1} in
  start) start ;;
  stop) stop ;;
  restart) stop; start ;;
  'enable --now') echo "$unit" >>/etc/systemd/enabled; start ;;
  *) echo "This substitute does not support: systemctl $*" >&2 && exit 2 ;;
esac
