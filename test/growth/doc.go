// Package growth checks that the cost of an operation does not grow faster than it declares.
//
// The test builds a site on one node, and again with ten times as many objects of every kind. It runs each route of the HTTP API, the
// operations of each protocol, an import and a restart against both, and compares the bytes that they allocate. Allocations do not depend
// on the machine's speed. They miss a scan that allocates nothing, and work that follows the response.
//
// The count covers the whole process, so background work can add to it. An operation that exceeds its limit is therefore repeated, at
// moments when the process is quiet, and its lowest count is used. If it still exceeds its limit, both sites are built and compared
// once more. Real growth is in every repetition, and in both comparisons.
//
// An operation belongs to one of three classes. A route declares its class in api.Route.Cost, and the test reads it from the OpenAPI
// document, so a new route is checked without a change here. It needs an entry in routes_test.go only if it has a body or special names.
// A new protocol fails the test until protocols_test.go has its operations.
//
//   - constant and result: the operation works on objects that are the same at both sizes, so it may not allocate more at the larger one.
//   - total: the cost may grow in proportion to the site. One page of a list must cost much less per object than describing it.
//
// Routes that need more than one node run in two stages. visitStandby gives the restarted site a standby, changes their roles and fails back.
// visitCluster builds the site's definitions on four nodes, moves replicas, and removes two of the nodes. These routes are measured
// until the work that they start has finished.
package growth
