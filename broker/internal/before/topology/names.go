package topology

import (
	"encoding/base64"
	"strings"
)

// maxName is the maximum length of a name, which must fit in an AMQP short string.
const maxName = 255

// namePrefix is the argument that sets the prefix of a server-generated queue name. The argument is not stored with the queue.
const namePrefix = "x-name-prefix"

// CleanName removes CR and LF from a client-supplied name, as RabbitMQ does.
func CleanName(name string) string {
	if !strings.ContainsAny(name, "\r\n") {
		return name
	}
	return strings.NewReplacer("\r", "", "\n", "").Replace(name)
}

// ServerName generates the name of a server-named queue from 16 random bytes.
func ServerName(random [16]byte, args Arguments) (string, error) {
	prefix, _ := args[namePrefix].(string)
	switch {
	case prefix == "":
		prefix = "amq.gen"
	case len(prefix) > 64:
		return "", refuse(ErrPreconditionFailed, "Queue name prefix '%s' exceeds the 64-byte limit", CleanName(prefix))
	}
	return CleanName(prefix) + "-" + base64.RawURLEncoding.EncodeToString(random[:]), nil
}

// checkName validates the client-supplied name of a new queue or exchange.
func checkName(kind, name string) error {
	if strings.HasPrefix(name, "amq.") {
		return refuse(ErrAccessRefused, "%s name '%s' contains reserved prefix 'amq.*'", kind, name)
	}
	return checkLength(kind, name)
}

func checkLength(kind, name string) error {
	if len(name) > maxName {
		return refuse(ErrPreconditionFailed, "%s name is longer than %d bytes", kind, maxName)
	}
	return nil
}

// ReplyTo is the name that clients use for direct reply-to.
const ReplyTo = "amq.rabbitmq.reply-to"

// LogExchange is the exchange to which nodes publish their logs. Clients cannot declare it.
const LogExchange = "amq.rabbitmq.log"

// NewLogExchange returns the definition of the log exchange in a virtual host.
func NewLogExchange(vhost string) Exchange {
	return Exchange{VHost: vhost, Name: LogExchange, Type: Topic, Durable: true, Internal: true}
}

// IsReplyQueue reports whether name belongs to a direct reply-to queue. In RabbitMQ, reply queues are not real queues. They therefore
// cannot be bound and do not count toward limits.
func IsReplyQueue(name string) bool { return strings.HasPrefix(name, ReplyTo+".") }

// checkNotDefault rejects operations on the default exchange.
func checkNotDefault(exchange string) error {
	if exchange == "" {
		return refuse(ErrAccessRefused, "operation not permitted on the default exchange")
	}
	return nil
}
