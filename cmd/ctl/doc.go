// Package ctl implements warrenctl, the command-line tool for a running node. It provides the commands of rabbitmqctl,
// rabbitmq-diagnostics, rabbitmq-queues, rabbitmq-streams, rabbitmq-plugins and rabbitmq-upgrade. Names, options, columns, output and exit
// codes match those tools. Warren adds a few commands of its own. If a RabbitMQ command does not apply to Warren, it only prints an
// explanation.
//
// The package calls the node's RabbitMQ-compatible HTTP API through cmd/control and keeps no state. It must work with older nodes, so it
// reads renamed JSON fields by their old names. A command destroys only the data named by the user. Anything more requires an option such
// as --force or --yes.
//
// Each family of commands has one file, with its rows of the command table (allCommands) and the functions that run them. Such a function
// takes a call, which holds the flags, the connection to the node (nodeAPI) and the output (printer). Give these three types a new method
// only if several families need it.
package ctl
