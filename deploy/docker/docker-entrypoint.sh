#!/bin/bash
# Runs any program in the image, as the entry point of RabbitMQ's image does. Other arguments go to warren,
# so "server" and "ctl status" work as in the image without a shell. Flags alone are the server's flags.
case ${1-} in
-h | --help | --version) set -- warren "$@" ;;
'' | -*) set -- rabbitmq-server "$@" ;;
*) type -P "$1" >/dev/null || set -- warren "$@" ;;
esac
exec "$@"
