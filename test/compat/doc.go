// Package compat tests Warren against the expectations of existing clients. It runs python3-pika scripts through every node of a real
// cluster. With WARREN_COMPAT=rabbitmq, the scripts run against RabbitMQ instead. The package also tests the operator tutorial and
// dead-lettering during node failures. The subpackages diff and scenarios compare the two brokers for each AMQP method.
package compat
