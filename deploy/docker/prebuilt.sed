# Rewrites a Dockerfile to copy prebuilt files from bin, so that the golang image is not needed.
/^FROM golang/,/^RUN/d
s, --from=source,,
s, /warren/bin/, bin/,
