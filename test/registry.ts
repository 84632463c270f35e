// For the tests that install packages from npm's registry without a lock file.

/** The date for npm's `--before`. A version that is published later must not change a commit's verdict. */
export const PUBLISHED_BEFORE = '2026-12-29'
