//go:build long

package move

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/migrate"
	"github.com/warrenmq/warren/test/roundtrip"
)

// announcements checks that the migration report warned about each difference that the test observes. A warning counts only if it names
// both the object and the kind of change. The object alone is not enough, because the report mentions nearly every queue.
type announcements struct {
	report    migrationReport
	vhost     string
	got, want roundtrip.Observation
}

func (a announcements) object(kind, name string) string {
	return fmt.Sprintf("%s %q in vhost %q", kind, name, a.vhost)
}

func (a announcements) says(object, words string) bool {
	return slices.ContainsFunc(a.report.Plan.Findings, func(f migrate.Finding) bool {
		return strings.Contains(f.Text, words) && slices.Contains(f.Objects, object)
	})
}

// normalize prepares messages for comparison. It undoes the changes that the migration report warns about, such as moving the exchange name
// to x-migrated-exchange. It also masks dead-letter timestamps, because the expected state was built at a different time.
func (a announcements) normalize() {
	moved := map[string]string{"Headers.x-migrated-exchange": "Exchange", "Annotations.x-migrated-exchange": "Annotations.x-exchange"}
	for subject := range a.want {
		for _, r := range slices.Concat(a.got[subject], a.want[subject]) {
			for field, value := range r.Fields {
				switch {
				case moved[field] != "" && a.says(a.object("queue", subject.Name), "x-migrated-exchange"):
					r.Fields[moved[field]] = value
					delete(r.Fields, field)
				case strings.Contains(field, "death") && strings.HasSuffix(field, "time"):
					r.Fields[field] = "a time"
				}
			}
			if a.says(a.object("queue", subject.Name), "x-opt-deaths") {
				convertDeaths(r)
			}
		}
	}
}

// convertDeaths converts an x-opt-deaths annotation to the field names and types of x-death.
func convertDeaths(r roundtrip.Record) {
	names := strings.NewReplacer("x-opt-deaths", "x-death", "first-time", "time", "last-time", "time", ".ttl", ".original-expiration")
	types := strings.NewReplacer("uint64(", "int64(", "uint32(", "string(")
	for field, value := range r.Fields {
		if strings.HasPrefix(field, "Annotations.x-opt-deaths.") {
			r.Fields[names.Replace(field)] = types.Replace(value)
			delete(r.Fields, field)
		}
	}
}

// withoutTimestamps excludes from the routing comparison any binding whose timestamp argument the report warned about. It drops that
// binding's two test messages: one with the timestamp, and one with the same value as an integer.
func (a announcements) withoutTimestamps(exchange string, arrivals []roundtrip.Record) []roundtrip.Record {
	return slices.DeleteFunc(append([]roundtrip.Record{}, arrivals...), func(r roundtrip.Record) bool {
		queue, value, _ := strings.Cut(r.ID, ":")
		return (strings.HasPrefix(value, "time.Time(") || value == "int64(1700000000)") &&
			a.says(a.object(fmt.Sprintf("binding from %q to", exchange), queue), "timestamp argument")
	})
}

func (a announcements) cover(d roundtrip.Difference) bool {
	got, want := a.got[d.Subject], a.want[d.Subject]
	switch d.Aspect {
	case roundtrip.Messages:
		return a.coverMessages(d, got, want)
	case roundtrip.Routing:
		return (len(got) == len(want) && a.says(a.object("exchange", d.Name), "keys to other queues")) ||
			reflect.DeepEqual(a.withoutTimestamps(d.Name, got), a.withoutTimestamps(d.Name, want))
	case roundtrip.Retained:
		return d.Field == roundtrip.Contents && a.says("mqtt listener", "retained MQTT")
	case roundtrip.Session:
		return d.Field == roundtrip.Contents && len(got) == 1 && a.says(a.object("queue", "mqtt-subscription-"+d.Name+"qos0"), "QoS 0 messages")
	}
	return false
}

func (a announcements) coverMessages(d roundtrip.Difference, got, want []roundtrip.Record) bool {
	queue := a.object("queue", d.Name)
	switch d.Field {
	case "ApplicationProperties.unsigned", "Annotations.x-basic-type", "Data.0", "Data.1", "Footer.x-opt-checksum",
		"Properties.CorrelationID", "Properties.CreationTime", "Properties.Subject", "Properties.To":
		return a.says(queue, "a second read could exceed the delivery limit")
	case roundtrip.Contents:
		return slices.ContainsFunc(a.report.Comparison.Queues, func(q migrate.QueueResult) bool {
			return q.Name == d.Name && q.Status == migrate.Incomplete && strings.Contains(q.Note, "length limit") &&
				int(q.Remaining) == len(want)-len(got) && keepsOrderPerPriority(got, want)
		})
	case roundtrip.Order:
		return a.says(queue, "strictly by priority") && keepsOrderPerPriority(got, want)
	case "Headers.x-stream-offset", "Headers.x-migrated-offset":
		return a.says(queue, "offsets")
	case "Header.TTL":
		isDeadLetter := func(r roundtrip.Record) bool { return r.ID == d.ID && r.Fields["Annotations.x-death.0.queue"] != "" }
		return d.Got == "" && slices.ContainsFunc(got, isDeadLetter) && a.says(queue, "former TTL")
	case "Header.DeliveryCount", "Headers.x-delivery-count":
		return d.Got == "" && a.says(queue, "delivery count")
	}
	return false
}

// keepsOrderPerPriority reports whether got is a prefix of want, ignoring the relative order of messages with different priorities.
func keepsOrderPerPriority(got, want []roundtrip.Record) bool {
	byPriority := func(records []roundtrip.Record) map[string][]string {
		ids := map[string][]string{}
		for _, r := range records {
			priority := r.Fields["Priority"] + r.Fields["Header.Priority"]
			ids[priority] = append(ids[priority], r.ID)
		}
		return ids
	}
	return len(got) <= len(want) && reflect.DeepEqual(byPriority(got), byPriority(want[:len(got)]))
}
