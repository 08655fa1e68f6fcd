// Package incidents stages incidents on a real three-node cluster, and checks that warrenctl doctor and find_message name the true cause
// of each. docs/operate/troubleshooting.md describes the same incidents for operators.
// While the cluster is healthy and busy, doctor must find nothing.
//
// It also measures what clients and operators see during faults of disks, CPUs and networks. See docs/internals/chaos.md.
package incidents
