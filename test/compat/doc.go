// Package compat tests Warren against the expectations of existing clients. It runs python3-pika scripts through every
// node of a real cluster, or against RabbitMQ with WARREN_COMPAT=rabbitmq. It also tests dead-lettering during node
// failures, and the operator's first steps. The subpackages diff and scenarios compare the two brokers method by
// method.
package compat
