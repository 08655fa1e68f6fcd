package arguments

import (
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/typed"
)

const (
	milliseconds = "a whole number of milliseconds, such as 60000"
	byteCount    = "a whole number of bytes, such as 1000000"
	messageCount = "a whole number of messages, such as 1000"
	replicaCount = "a whole number of replicas, at least 1"
)

// validForms describes the values of the queue arguments that the state machine refuses with RabbitMQ's terse errors.
var validForms = map[string]string{
	"x-expires":                       "a whole number of milliseconds from 1 to 315360000000 (10 years)",
	"x-message-ttl":                   "a whole number of milliseconds from 0 to 315360000000 (10 years)",
	"x-consumer-timeout":              milliseconds,
	"x-consumer-disconnected-timeout": milliseconds,
	"x-max-length":                    messageCount,
	"x-max-in-memory-length":          messageCount,
	"x-max-length-bytes":              byteCount,
	"x-max-in-memory-bytes":           byteCount,
	"x-stream-max-segment-size-bytes": byteCount,
	"x-stream-filter-size-bytes":      "a whole number from 16 to 255",
	"x-max-priority":                  "a whole number from 0 to 255",
	"x-quorum-initial-group-size":     replicaCount,
	"x-initial-cluster-size":          replicaCount,
	"x-max-age":                       "a positive whole number and one of the case-sensitive units Y, M (months), D, h, m and s, such as 7D",
	"x-overflow":                      "drop-head, reject-publish or reject-publish-dlx",
	"x-dead-letter-strategy":          "at-most-once or at-least-once",
	"x-queue-leader-locator":          "client-local or balanced",
	"x-queue-type":                    "classic, quorum or stream",
	"x-single-active-consumer":        "true or false",
}

// Hint returns the cause and the valid forms if err refuses the value of one of q's arguments. Otherwise it returns "". It has to read the
// error's text, because an error from the meta group's leader has only a kind and a text.
func Hint(q *topology.Queue, err error) string {
	refusal, ok := errors.AsType[*topology.Error](err)
	if !ok {
		return ""
	}
	for key, v := range q.Arguments {
		fault, ok := strings.CutPrefix(refusal.Text, fmt.Sprintf("invalid arg '%s' for queue '%s' in vhost '%s': ", key, q.Name, q.VHost))
		if ok && validForms[key] != "" {
			return fmt.Sprintf("%s %s %s; use %s", key, typed.Quote(v), cause(v, fault), validForms[key])
		}
	}
	return ""
}

// cause completes a sentence that starts with the refused value.
func cause(v any, fault string) string {
	if !strings.HasPrefix(fault, `"expected integer`) {
		return "is not valid"
	}
	if _, err := typed.Integer(v); err != nil {
		return err.Error()
	}
	return "must be sent as an integer, not as a " + topology.FieldType(v)
}
