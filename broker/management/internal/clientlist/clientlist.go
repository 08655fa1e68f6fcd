// Package clientlist lists objects that only one node knows of, without collecting them in one place. These are connections, channels,
// consumers, the publishers and consumers of the stream protocol, and audit events.
//
// A listing takes two steps. First, each node selects, filters and sorts its own objects, and returns the keys of those that can be on the
// requested page. The node that serves the request merges the keys. It then asks for the descriptions, one batch at a time. A node that has
// selected only a few objects describes them in the first step.
//
// A node of release 0.4.0 or earlier ignores the selection, and describes all its objects. The requesting node then selects among those.
package clientlist

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/gobcodec"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
)

// Describe is the query of the second step. Request.Name is the Kind.Query of the objects.
const Describe nodequery.Kind = "listed clients"

// Key identifies an object on its node. Lists are sorted by its fields, unless a request names a column.
type Key struct {
	At, Number   int64  // audit events only, which are listed newest first
	VHost, Queue string // consumers only
	Connection   string
	Channel      uint16 // or the ID of a stream publisher or consumer
	Tag          string // of a consumer, or the buffer of an audit event
	Stream       string // stream publishers and consumers only
}

func (a *Key) compare(b *Key) int {
	return cmp.Or(cmp.Compare(b.At, a.At), cmp.Compare(b.Number, a.Number), cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Queue, b.Queue),
		cmp.Compare(a.Connection, b.Connection), cmp.Compare(a.Channel, b.Channel), cmp.Compare(a.Tag, b.Tag))
}

// Item is an object that has not been described yet. It is valid only during the step of the iteration that yields it.
type Item[T any] struct {
	Key      Key
	Client   Client
	Describe func() T
}

// Client has the properties of an object's connection that a Scope can select.
type Client struct{ VHost, User, Protocol string }

// Scope selects objects. An empty field selects all.
type Scope struct {
	VHost, Protocol string
	Users           []string
	Connections     []string // sorted
	Channel         uint16
	// Queue and QueueID both name the queue or stream whose clients are selected. VHost must then be set.
	Queue   string
	QueueID queue.ID
	// Text selects the audit events that contain it. The Source must apply it.
	Text string
	// Bounds selects nothing. It lets a node sort stream consumers by their lag, and is not sent in the second step.
	Bounds map[queue.ID]leader.StreamBounds
}

// Admits reports whether the scope may select objects of a client.
func (s *Scope) Admits(c Client) bool {
	return (s.VHost == "" || s.VHost == c.VHost) && (s.Protocol == "" || s.Protocol == c.Protocol) && (len(s.Users) == 0 || slices.Contains(s.Users, c.User))
}

// narrow reports whether the scope usually selects a small part of a node's objects.
func (s *Scope) narrow() bool { return len(s.Connections) > 0 || s.QueueID != 0 || len(s.Users) > 0 }

func (s *Scope) selects(k *Key, c Client) bool {
	_, named := slices.BinarySearch(s.Connections, k.Connection)
	return s.Admits(c) && (named || len(s.Connections) == 0) && (s.Channel == 0 || s.Channel == k.Channel) &&
		(s.Queue == "" || s.Queue == cmp.Or(k.Queue, k.Stream))
}

// Source visits this node's objects. It may visit more than the scope selects.
type Source[T any] func(*Scope) iter.Seq[Item[T]]

// Kind describes the objects of a list.
type Kind[T any] struct {
	Query nodequery.Kind
	// Variant tells apart the kinds that share a Query. It is sent as Request.Command.
	Variant  string
	Identify func(*T) (Key, Client)
	// Unpack reads the response of an older node. If it is nil, each element of the response is one object.
	Unpack func(elements [][]byte) (Source[T], error)
	// Names returns the texts that the "name" query parameter searches.
	Names func(*T) []string
	// NameOf replaces Names if the field "name" is the only such text. Filtering and sorting by name then describe nothing.
	NameOf func(Key) string
}

// Items visits objects that are already described.
func (k *Kind[T]) Items(list []T) iter.Seq[Item[T]] {
	return func(yield func(Item[T]) bool) {
		for i := range list {
			key, client := k.Identify(&list[i])
			if !yield(Item[T]{key, client, func() T { return list[i] }}) {
				return
			}
		}
	}
}

// Decode decodes the elements of a node's response.
func Decode[T any](elements [][]byte) ([]T, error) {
	all := make([]T, len(elements))
	for i, raw := range elements {
		if err := json.Unmarshal(raw, &all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (k *Kind[T]) unpack(elements [][]byte) (Source[T], error) {
	if k.Unpack != nil {
		return k.Unpack(elements)
	}
	all, err := Decode[T](elements)
	return func(*Scope) iter.Seq[Item[T]] { return k.Items(all) }, err
}

// The following types are sent between nodes with gob, so their fields must keep their names and types.

// selection is the Value of a request.
type selection struct {
	Scope   Scope
	Filter  string
	Regex   bool
	Sort    string
	Reverse bool
	Limit   int   // the number of entries to return; 0 for all
	Keys    []Key // for Describe
}

// part is a node's response. It is the first element of Response.JSON, after the byte partMark. The other elements are the descriptions of
// the entries, either all or none. A node with nothing in the scope returns no element.
type part struct {
	Total, Filtered int
	Entries         []entry
}

// partMark tells a part from the JSON object with which an older node begins.
const partMark = 0

type entry struct {
	Key  Key
	Sort api.SortKey
}

// compare orders the entries as the selection requests.
func (s *selection) compare(a, b *entry) int {
	if s.Reverse {
		a, b = b, a
	}
	if order := a.Sort.Compare(b.Sort); order != 0 {
		return order
	}
	return a.Key.compare(&b.Key)
}

var (
	selectionCodec gobcodec.Codec[selection]
	partCodec      gobcodec.Codec[part]
)

func (s *selection) encode() string { return string(selectionCodec.Append(nil, s)) }

func (p *part) encode() []byte { return partCodec.Append([]byte{partMark}, p) }
