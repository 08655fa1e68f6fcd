# Rewrites the Dockerfile to copy a prebuilt bin/rootfs, so that the golang image is not needed.
/^FROM golang/,/^RUN/d
s, --from=source,,
s, /warren/bin/, bin/,
