// Package clients runs real client libraries against a Warren cluster, or against RabbitMQ with WARREN_COMPAT=rabbitmq.
// The cases were first shown to pass on RabbitMQ. Each library has a script in its own language, which reports results
// in the line protocol of test/script.
//
// A script takes a phase and the node addresses. In the features phase it exercises its library through two nodes. In
// the blocked phase the nodes raise a disk alarm while all scripts publish. In the recovery phase the node that all
// scripts are connected to is killed.
package clients
