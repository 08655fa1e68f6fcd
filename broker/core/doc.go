// Package core holds the broker's rules for all protocols: login, permissions, limits, declarations, routing,
// publishing, subscriptions, alarms and counters. It does not handle sockets or frames. A protocol front end translates
// its packets into calls to a Client and its Sessions, and has no other access to queues.
//
// A Broker has one Client for each connection. A Client and its Sessions belong to one goroutine, usually the connection's reader.
// They start goroutines only for waits. Other goroutines may call a method only if its comment allows that. A client is used as follows:
//
//	c := broker.NewClient(conn, info)
//	defer c.Close()
//	c.Login(ctx, attempt)
//	c.Open(ctx, vhost)
//	ctx = c.Start(ctx)
//	s, err := c.NewSession(ctx, options)
//
// The core guarantees that:
//
//   - Permissions are checked on every use, in RabbitMQ's order and with RabbitMQ's error texts.
//   - A publish is confirmed only after it is committed in every target queue.
//   - A request is served from local definitions only while the metadata lease covers it.
//
// # Locks
//
// Consumer.checking is taken before Consumer.events and meta's state lock. Consumer.events is taken before Consumer.mu, Client.mu and the
// locks of the consumer's sink, such as amqp10.session.mu. namedSubscription.mu is taken before meta's state lock, edge.Edge.mu or
// streamtrack.stores.mu. changeSet.mu, hostedQueues.mu, watchedSubscription.mu, consumerIndex.mu and
// publisherIndex.mu may be taken under any lock.
package core
