// Package ctl implements warrenctl, the command-line tool for a running node. It provides the commands of
// rabbitmqctl, rabbitmq-diagnostics, rabbitmq-queues, rabbitmq-streams, rabbitmq-plugins and rabbitmq-upgrade
// with their names, options, columns, output and exit codes, and adds a few commands of its own. RabbitMQ
// commands that do not apply to Warren are stubs that print an explanation.
//
// The package calls the node's RabbitMQ-compatible HTTP API through cmd/control and keeps no state. It must work
// with nodes of earlier releases, so it reads the released names of JSON fields. A command never destroys data that
// the user did not name, unless the user confirms with an option such as --force or --yes.
package ctl
