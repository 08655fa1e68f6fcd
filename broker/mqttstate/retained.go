package mqttstate

import (
	"fmt"
	"iter"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/internal/xmaps"
)

func (r Retain) apply(c *change) (Result, error) {
	if err := r.Message.validate(c.level); err != nil {
		return Result{}, err
	}
	if err := c.checkVHost(r.VHost); err != nil {
		return Result{}, err
	}
	if r.Generation != 0 {
		if _, err := c.fenced(Key{r.VHost, r.Message.ClientID}, r.Generation); err != nil {
			return Result{}, err
		}
	}
	return c.retain(r.VHost, r.Message)
}

// ValidateRetained checks the fields of a Retain or a RestoreRetained, except for the size of the message.
func ValidateRetained(c Command) error {
	switch c := c.(type) {
	case Retain:
		return c.Message.validateTopic()
	case RestoreRetained:
		r := &c.Retained
		if len(r.Payload) == 0 || r.QoS > 2 || r.Stored.IsZero() {
			return fmt.Errorf("%w: the retained message for topic %.300q needs a payload, a QoS of at most 2 and a time", ErrInvalid, r.Topic)
		}
		return r.validateTopic()
	}
	return fmt.Errorf("%w: %T does not change a retained message", ErrInvalid, c)
}

func (m *Message) validateTopic() error {
	if err := topicfilter.ValidateTopic(m.Topic); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return nil
}

// CheckTopicLength fails if a topic or filter of the given length needs a higher cluster level.
func CheckTopicLength(length int, clusterLevel uint64) error {
	if length <= topicfilter.MaxLength {
		return nil
	}
	return level.Require("a topic or filter of more than 255 bytes", level.Fourth, clusterLevel)
}

// SameContent reports whether two messages have the same QoS, payload and properties.
func (m *Message) SameContent(other *Message) bool {
	return m.QoS == other.QoS && slices.Equal(m.Payload, other.Payload) && slices.Equal(m.Properties, other.Properties)
}

func (m *Message) validate(clusterLevel uint64) error {
	if err := m.validateTopic(); err != nil {
		return err
	}
	if err := CheckTopicLength(len(m.Topic), clusterLevel); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if m.Size() > MaxMessageBytes {
		return fmt.Errorf("%w: the message for topic %.300q has %d bytes including its topic, properties and client ID; the limit is %d",
			ErrTooLarge, m.Topic, m.Size(), MaxMessageBytes)
	}
	return nil
}

// retain stores or clears a retained message. A replacement of equal or smaller size is always allowed, regardless of the limits.
func (c *change) retain(vhost string, m Message) (Result, error) {
	if c.moved.group != 0 {
		return Result{}, ErrRetainedMoved
	}
	if len(m.Payload) == 0 {
		return Result{Removed: c.removeRetained(vhost, m.Topic)}, nil
	}
	growth := int64(m.Size())
	if old := c.findRetained(vhost, m.Topic); old != nil {
		growth -= int64(old.Size())
	} else if c.retainedCount >= c.Limits.RetainedMessages {
		return Result{}, tooManyRetained(m.Topic, c.retainedCount)
	}
	if growth > 0 && c.retainedBytes+growth > c.Limits.RetainedBytes {
		return Result{}, tooManyRetainedBytes(m.Topic, c.Limits.RetainedBytes)
	}
	c.removeRetained(vhost, m.Topic)
	c.addRetained(vhost, &Retained{m, c.Now})
	return Result{}, nil
}

func (s *State) findRetained(vhost, topic string) (r *Retained) {
	if topics := s.retained[vhost]; topics != nil {
		r, _ = topics.Get(topic)
	}
	return r
}

func (s *State) addRetained(vhost string, r *Retained) {
	xmaps.GetOrNew(&s.retained, vhost).Set(r.Topic, r)
	s.retainedCount++
	s.retainedBytes += int64(r.Size())
	if t, ok := retainedTimer(vhost, r); ok {
		s.timers.ReplaceOrInsert(t)
	}
}

func (s *State) removeRetained(vhost, topic string) (found bool) {
	r := s.findRetained(vhost, topic)
	if r == nil {
		return false
	}
	s.retained[vhost].Delete(topic)
	if s.retained[vhost].Len() == 0 {
		delete(s.retained, vhost)
	}
	s.retainedCount--
	s.retainedBytes -= int64(r.Size())
	if t, ok := retainedTimer(vhost, r); ok {
		s.timers.Delete(t)
	}
	return true
}

// Retained iterates over the retained messages of a virtual host in topic order, starting at the given topic. It includes
// expired messages that Expire has not removed yet.
func (s *State) Retained(vhost, from string) iter.Seq[*Retained] {
	return func(yield func(*Retained) bool) {
		if topics := s.retained[vhost]; topics != nil {
			for _, r := range topics.From(from) {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// RetainedOutcome converts a queue group's status to the outcome of a Retain or a RestoreRetained.
func RetainedOutcome(status queue.RetainedStatus, topic string, limits Limits) Outcome {
	cleared := Result{Cleared: true}
	switch status {
	case queue.RetainedTooMany:
		return Outcome{cleared, tooManyRetained(topic, limits.RetainedMessages)}
	case queue.RetainedTooLarge:
		return Outcome{cleared, tooManyRetainedBytes(topic, limits.RetainedBytes)}
	case queue.RetainedNoMemory:
		return Outcome{cleared, fmt.Errorf("%w: cannot retain topic %.300q because the memory budget has no room for more topics; "+
			"delete some or add memory", ErrRetainedLimit, topic)}
	case queue.RetainedFenced:
		return Outcome{Err: ErrFenced}
	case queue.RetainedNoVHost:
		return Outcome{Err: ErrNoVHost}
	}
	return Outcome{Result: Result{Removed: status == queue.RetainedRemoved, Kept: status == queue.RetainedExists}}
}

func tooManyRetained(topic string, count int64) error {
	return fmt.Errorf("%w: cannot retain topic %.300q because the cluster has %d retained messages; "+
		"delete some or raise mqtt.retained_message_store.max_messages", ErrRetainedLimit, topic, count)
}

func tooManyRetainedBytes(topic string, limit int64) error {
	return fmt.Errorf("%w: cannot retain topic %.300q because retained messages would exceed %d bytes; "+
		"delete some or raise mqtt.retained_message_store.max_size_bytes", ErrRetainedLimit, topic, limit)
}
