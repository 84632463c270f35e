apiVersion: v2
name: quorate
description: A leaderless, Dynamo-style quorum key-value store
type: application
version: 0.13.0
appVersion: 0.13.0
