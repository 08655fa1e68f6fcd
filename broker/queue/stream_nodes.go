package queue

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
)

// PublishingNode records that a node has declared named publishers for a stream. Once a stream has such a record, it refuses named
// publishers' entries unless their session is in a record that is not fenced. A stream keeps one record per node, so the number of records
// has the same bound as that of the group's sessions.
type PublishingNode struct {
	Node    string // ServerID
	Session Session
	Version uint64 // counts the changes of this record
	Fenced  bool
}

// SetPublishingNode stores a record if its version is the next one, so that a delayed command has no effect. Answer.Count is then 1.
type SetPublishingNode struct {
	Queue  ID
	Record PublishingNode
}

func (SetPublishingNode) command() {}

// Level returns the lowest level that supports the command.
func (SetPublishingNode) Level() uint64 { return level.Fourth }

func (c SetPublishingNode) stream() ID { return c.Queue }

func (c SetPublishingNode) appendTo(dst []byte) []byte {
	return c.Record.append(appendTag(dst, tagSetPublishingNode, c.Queue))
}

func (c SetPublishingNode) applyToStream(q *Queue, _ moment) Answer {
	if c.Record.Version != q.PublishingNode(c.Record.Node).Version+1 {
		return Answer{Status: Applied}
	}
	s := q.needStream()
	i, found := s.findNode(c.Record.Node)
	if found {
		s.nodes[i] = c.Record
	} else {
		s.nodes = slices.Insert(s.nodes, i, c.Record)
	}
	return Answer{Status: Applied, Count: 1}
}

func (s *streamState) findNode(node string) (int, bool) {
	return slices.BinarySearchFunc(s.nodes, node, func(n PublishingNode, node string) int { return strings.Compare(n.Node, node) })
}

// PublishingNode returns a node's record. Its version is 0 if the stream has none.
func (q *Queue) PublishingNode(node string) PublishingNode {
	s := q.streamOrEmpty()
	if i, found := s.findNode(node); found {
		return s.nodes[i]
	}
	return PublishingNode{}
}

// PublishingNodes returns a copy of the records, sorted by node.
func (q *Queue) PublishingNodes() []PublishingNode { return slices.Clone(q.streamOrEmpty().nodes) }

// Admits reports whether the record lets a session store named publishers' entries.
func (n PublishingNode) Admits(s Session) bool { return n.Version > 0 && n.Session == s && !n.Fenced }

// fences reports whether the stream refuses the named publishers' entries of a session.
func (q *Queue) fences(s Session) bool {
	nodes := q.streamOrEmpty().nodes
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n PublishingNode) bool { return n.Admits(s) })
}

// A record is encoded as: node length u32 and bytes, incarnation u64, epoch u64, version u64, fenced u8.
const leastPublishingNode = 4 + 3*8 + 1

func (n PublishingNode) append(dst []byte) []byte {
	le := binary.LittleEndian
	dst = append(le.AppendUint32(dst, uint32(len(n.Node))), n.Node...)
	dst = le.AppendUint64(le.AppendUint64(le.AppendUint64(dst, n.Session.Incarnation), n.Session.Epoch), n.Version)
	if n.Fenced {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func (r *reader) publishingNode() PublishingNode {
	return PublishingNode{Node: string(r.take(uint64(r.u32()))), Session: Session{Incarnation: r.u64(), Epoch: r.u64()}, Version: r.u64(), Fenced: r.boolean()}
}

func appendPublishingNodes(dst []byte, nodes []PublishingNode) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(nodes)))
	for _, n := range nodes {
		dst = n.append(dst)
	}
	return dst
}

func (r *reader) publishingNodes() (nodes []PublishingNode) {
	for i := range r.countUvarint(leastPublishingNode) {
		n := r.publishingNode()
		if n.Version == 0 || (i > 0 && n.Node <= nodes[i-1].Node) {
			r.fail()
			return nil
		}
		nodes = append(nodes, n)
	}
	return nodes
}
