package amqp091

import (
	"strings"

	"github.com/warrenmq/warren/broker/policy"
)

// closesAtTimeout reports whether a consumer timeout closes k's channel instead of canceling k. The caller must not hold a lock.
func (k *consumer) closesAtTimeout() bool {
	if action := k.TimeoutAction(); action != "" {
		return action == policy.TimeoutCloses
	}
	return k.holdsDelayedJobs()
}

// holdsDelayedJobs recognizes a worker of Dramatiq, or of a fork such as Remoulade, by the name of its delay queue. Such a worker keeps
// jobs in memory until they are due, and forgets them only after an error. After basic.cancel, it runs both its copy and the redelivery.
//
// Nothing else identifies it in time. Its library, pika, also serves applications that handle the cancel. Its reaction, a new connection,
// comes too late and is the same as Celery's. Celery, which uses py-amqp, exits after a channel error, whatever its queue's name.
func (k *consumer) holdsDelayedJobs() bool {
	return strings.HasSuffix(k.Queue.Name, ".DQ") && k.ch.c.client.Info.ClientProperties["product"] != "py-amqp"
}
