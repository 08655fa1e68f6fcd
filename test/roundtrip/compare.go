package roundtrip

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Aspect is a kind of data that the test compares between two brokers, such as a queue's messages.
type Aspect string

// The observed aspects of an object. A Subject pairs an aspect with an object name.
const (
	Messages  Aspect = "messages of queue"
	Scheduled Aspect = "scheduled messages of queue"
	Probes    Aspect = "probes to queue"
	Routing   Aspect = "probes to exchange"
	Policy    Aspect = "policy"
	Session   Aspect = "MQTT session"
	Retained  Aspect = "retained MQTT topic"
)

// Subject identifies one thing to compare between two brokers, such as the messages of a named queue.
type Subject struct {
	Aspect Aspect
	Name   string
}

// Observation holds the records that clients received for each Subject, in arrival order.
type Observation map[Subject][]Record

func (o Observation) add(s Subject, r Record) { o[s] = append(o[s], r) }

// Record is one message or definition.
type Record struct {
	ID     string
	Fields map[string]string // typed values, keyed by a path such as "Headers.x-death.0.count"
}

func newRecord(id string, value any) Record {
	r := Record{id, map[string]string{}}
	r.flatten("", value)
	return r
}

func (r Record) flatten(path string, value any) {
	v := reflect.Indirect(reflect.ValueOf(value))
	if v.IsValid() {
		value = v.Interface()
	}
	_, isTime := value.(time.Time)
	_, isBytes := value.([]byte)
	switch {
	case v.Kind() == reflect.Struct && !isTime:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() && !v.Field(i).IsZero() {
				r.flatten(path+field.Name+".", v.Field(i).Interface())
			}
		}
	case v.Kind() == reflect.Map:
		for key, element := range v.Seq2() {
			r.flatten(fmt.Sprint(path, key, "."), element.Interface())
		}
	case v.Kind() == reflect.Slice && !isBytes:
		for i := range v.Len() {
			r.flatten(fmt.Sprint(path, i, "."), v.Index(i).Interface())
		}
	default:
		r.Fields[strings.TrimSuffix(path, ".")] = format(value)
	}
}

func format(value any) string {
	if b, ok := value.([]byte); ok && len(b) > 16 {
		return fmt.Sprintf("%d bytes with hash %.8x", len(b), sha256.Sum256(b))
	}
	return fmt.Sprintf("%T(%v)", value, value)
}

// Special values of Difference.Field. They refer to a whole list of records instead of one field.
const (
	Contents = "contents" // records are missing, extra or repeated
	Order    = "order"    // the common records are in a different order
)

// Difference is one way in which a copy differs from the original.
type Difference struct {
	Subject
	ID        string // the record's ID; empty for Contents and Order
	Field     string
	Got, Want string
}

func (d Difference) String() string {
	return fmt.Sprintf("%s %s: %s: got %q, want %q", d.Aspect, d.Name, strings.TrimSpace(d.ID+" "+d.Field), d.Got, d.Want)
}

// Compare returns all differences between two observations. They are independent, so ignoring an expected one cannot hide another.
func Compare(got, want Observation) (differences []Difference) {
	for subject := range union(got, want) {
		note := func(id, field, got, want string) {
			if got != want {
				differences = append(differences, Difference{subject, id, field, got, want})
			}
		}
		gotIDs, wantIDs := ids(got[subject]), ids(want[subject])
		note("", Contents, fmt.Sprint(slices.Sorted(slices.Values(gotIDs))), fmt.Sprint(slices.Sorted(slices.Values(wantIDs))))
		note("", Order, fmt.Sprint(shared(gotIDs, wantIDs)), fmt.Sprint(shared(wantIDs, gotIDs)))
		for _, id := range shared(wantIDs, gotIDs) {
			g, w := got[subject][slices.Index(gotIDs, id)].Fields, want[subject][slices.Index(wantIDs, id)].Fields
			for field := range union(g, w) {
				note(id, field, g[field], w[field])
			}
		}
	}
	slices.SortFunc(differences, func(a, b Difference) int { return strings.Compare(a.String(), b.String()) })
	return differences
}

// ids returns a unique ID for each record. A repeated ID gets one "+" for each earlier occurrence.
func ids(records []Record) (unique []string) {
	earlier := map[string]int{}
	for _, r := range records {
		unique = append(unique, r.ID+strings.Repeat("+", earlier[r.ID]))
		earlier[r.ID]++
	}
	return unique
}

// shared returns the elements of a that are also in b.
func shared(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(id string) bool { return !slices.Contains(b, id) })
}

func union[M ~map[K]V, K comparable, V any](a, b M) M {
	both := M{}
	maps.Copy(both, a)
	maps.Copy(both, b)
	return both
}
