// Package cmd has no code. Its folders hold the two programs and the code that connects packages broker and cluster.
// They fall into four families, and test/arch checks that every folder is listed here.
//
// # Programs
//
//   - warren: the server and its subcommands
//   - warrenctl: the command-line tool
//   - buildinfo: their version
//
// # Node
//
//   - node: assembles, starts and stops a node
//   - plugins: the optional protocols
//   - datadir, logs, process: the data directory, the log and the operating system process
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
