// Package clients runs real client libraries against a Warren cluster. With WARREN_COMPAT=rabbitmq, it runs them against RabbitMQ, where
// the cases were first verified. Each library has a script in its own language. The scripts report results in the line protocol of
// test/script.
//
// A script's arguments are a phase and the node addresses. In the "features" phase, the script exercises its library through two nodes. In
// the "blocked" phase, the nodes raise a disk alarm while all scripts publish. In the "recovery" phase, all scripts connect to one node,
// and that node is killed.
//
// Those tests are in the long tier, as is a Celery application that runs through a move, a replay and a failover. The system tier
// runs Celery workers under the policies for job queues.
package clients
