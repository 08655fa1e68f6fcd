// Package move tests the features that move data between brokers: shovels, federation, migration, backup and
// restore. The tests run real Warren and RabbitMQ processes on loopback, so they belong to the slow suite "move".
// So does the test of an automatic move between queue groups, which needs a minute of full load.
//
// A Broker starts, kills and restarts either kind of broker. A Ledger publishes numbered messages to one broker,
// consumes them from another, and checks that no confirmed message was lost.
package move
