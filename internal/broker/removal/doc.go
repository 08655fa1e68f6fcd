// Package removal keeps a node's record of recent removals: the messages that left a queue without an acknowledgement, and those that no
// queue stored. An entry identifies a message and says what happened to it. It never holds the body.
//
// The record lives in the memory of one node and is not replicated. A queue's leader records the queue's removals, and a publisher's node
// records its unroutable messages, so a complete search must query every node.
//
// The record's size and the rate at which it identifies messages are both limited. A Result reports what these limits left out.
package removal
