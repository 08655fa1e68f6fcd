// Package cmd has no code. Its subdirectories hold the two programs and the code that connects the broker and cluster packages. The
// subdirectories fall into four groups. A test in test/arch checks that this list is complete.
//
// # Programs
//
//   - warren: the server and its subcommands
//   - warrenctl: the command-line tool
//   - buildinfo: the version of both programs
//
// # Node
//
//   - node: assembles, starts and stops a node. Its subdirectory nodetest runs nodes inside the tests of other modules.
//   - plugins: the optional protocols
//   - datadir, logs, process: the data directory, logging and the operating system process
//
// # Configuration
//
//   - config: settings from flags, the environment and files
//   - conf, encrypted: the rabbitmq.conf format and its encrypted values
//
// # Tools
//
//   - ctl, control: the commands of warrenctl and their HTTP client
//   - migrate, restore: loading a cluster from RabbitMQ or from a backup
//   - bench, balance: a load generator and a TCP load balancer
package cmd
