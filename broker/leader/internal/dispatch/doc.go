// Package dispatch decides which message of a queue goes to which consumer.
//
// A Queue holds the consumers and one dispatcher. Queue.choose is the only place that selects it:
//
//   - plain delivers messages in queue order, round robin among the consumers of the highest priority.
//   - filtered does the same, but gives each consumer with a filter its own position in the queue.
//   - grouped delivers the messages of one key in order, to one consumer at a time.
//   - stream lets each consumer read from its own position, and removes nothing.
//
// Message priorities are not a dispatcher, because they combine with filters, groups and length limits. They are part
// of the queue order, which package tracker defines. Browsers read like stream consumers, beside any other dispatcher.
//
// To add a way of delivering, embed plain in a new type, override the methods that differ, and add a case to
// Queue.choose. Code outside a dispatcher never asks for its type, only for its Traits.
//
// A dispatcher that removes messages must call Queue.beginDelivery, which checks the lease, and may deliver only
// messages that the mark covers. Consumer.HasCredit admits every delivery to a consumer, and Consumer.charge pays for it.
// Nothing here is safe for concurrent use.
package dispatch
