// Package dispatch decides which message of a queue goes to which consumer.
//
// A Queue holds the consumers and one dispatcher. Only Queue.choose selects the dispatcher:
//
//   - plain delivers messages in queue order, round robin among the consumers of the highest priority.
//   - filtered is like plain, but each filter has its own position in the queue.
//   - grouped delivers messages with the same key in order, to one consumer at a time.
//   - fair delivers from the key with the fewest unacknowledged messages, to any consumer.
//   - stream lets each consumer read from its own position, and removes nothing.
//
// Message priorities have no dispatcher of their own, because they combine with filters, groups and length limits. Package tracker
// builds them into the queue order. Queue browsers read like stream consumers, and work with any dispatcher.
//
// To add a dispatcher, embed plain in a new type, override methods as needed, and add a case to
// Queue.choose. Other code never checks a dispatcher's type, only its Traits.
//
// A dispatcher that removes messages must check the lease by calling Queue.beginDelivery. It must not deliver beyond the mark
// (see tracker.Mark). For every delivery, Consumer.HasCredit checks the credit and Consumer.charge deducts it.
// Queue.allowsDelivery checks the limits on the delivery rate and on unacknowledged messages.
//
// A pass does not scan the consumers. A roster finds those with credit, and Consumer.Wake tells it when one has gained credit.
// The exception is a queue whose consumers with credit have different filters, or only some of them have one. The pass then follows the
// round robin until every filter has run out of messages, and visits each idle consumer with credit on the way.
//
// Nothing here is safe for concurrent use.
package dispatch
