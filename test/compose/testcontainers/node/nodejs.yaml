# Testcontainers for Node.js needs version 22.22 or later, which Debian does not have.
channels: [conda-forge]
dependencies:
  - nodejs=24
