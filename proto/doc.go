// Package pb contains the code generated from the .proto files in this directory. These files define the gRPC services between nodes and
// the meta group's log entries and snapshots.
//
// Only the packages under cluster/ import pb. They pass plain Go values to other packages. The protobuf messages come from other nodes, so
// receivers must validate them.
//
// A released service cannot gain a method, because its interfaces are public. New services are generated into internal/nodepb.
package pb
