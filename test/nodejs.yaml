# The JavaScript linters and clients need Node.js 26, which Debian does not have.
channels: [conda-forge]
dependencies:
  - nodejs=26
