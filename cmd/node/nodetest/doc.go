// Package nodetest runs Warren inside a Go test, without a container or a separate binary.
//
//	broker := nodetest.Start(t)
//	conn, err := amqp.Dial(broker.URL())
//
// The nodes are real: they replicate, sync to a temporary directory, and listen on free ports of 127.0.0.1. Every cluster has the virtual host
// "/" and the administrator guest with the password guest. Clusters share nothing, so tests that start them can run in parallel.
//
// The nodes have the defaults of `warren server`, except that they open no metrics port, may take three minutes to stop, and use smaller log
// segments.
//
// The package reads no configuration file and no environment variable. It works on Linux and macOS.
package nodetest
