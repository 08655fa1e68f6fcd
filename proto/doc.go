// Package pb contains the code generated from the .proto files in this directory: the gRPC services
// between nodes, and the log entries and snapshots of the meta group.
//
// Only the packages under cluster use it, and they pass plain Go values to other packages.
// These messages come from other nodes, so receivers must validate them.
package pb
