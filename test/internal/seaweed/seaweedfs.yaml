# The S3-compatible store for the tests of tiered streams and backups, which make seaweedfs installs with micromamba.
channels: [conda-forge]
dependencies:
  - seaweedfs=4.18
