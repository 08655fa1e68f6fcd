package failback

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/internal/standby"
)

// A restore never replaces a topic's retained message. The fenced cluster therefore asks first which of its own would be lost.
const (
	// compareMethod is the envelope.Method of that request, whose body is a list of retainedVersion.
	compareMethod = "COMPARE"
	// A request ends at either of these limits. The second one counts the bytes of the names.
	maxCompared      = 500
	maxComparedBytes = 256 << 10
)

// retainedVersion identifies the contents of a retained message. The names are bytes, because they need not be valid UTF-8.
type retainedVersion struct {
	VHost  []byte `json:"vhost"`
	Topic  []byte `json:"topic"`
	Digest []byte `json:"digest"`

	stored time.Time
}

// otherRetained describes the new primary's message for a topic, if it has another one.
type otherRetained struct {
	Index  int       `json:"index"` // in the request
	Stored time.Time `json:"stored"`
}

// digestOf covers the fields that mqttstate.Message.SameContent compares.
func digestOf(m *mqttstate.Retained) []byte {
	h := sha256.New()
	fmt.Fprintf(h, "%d %d ", m.QoS, len(m.Properties))
	h.Write(m.Properties)
	h.Write(m.Payload)
	return h.Sum(nil)
}

func (s Server) compareRetained(ctx context.Context, body io.Reader) (others []otherRetained, err error) {
	text, err := readJSON(body, maxInspectedBytes)
	if err != nil {
		return nil, err
	}
	var versions []retainedVersion
	if json.Unmarshal(text, &versions) != nil || len(versions) > maxCompared {
		return nil, errNotPermitted
	}
	for i, v := range versions {
		own, err := s.Retained(ctx, string(v.VHost), string(v.Topic))
		if err != nil {
			return nil, fmt.Errorf("cannot read the new primary's retained messages: %w", err)
		}
		if own != nil && !bytes.Equal(digestOf(own), v.Digest) {
			others = append(others, otherRetained{i, own.Stored})
		}
	}
	return others, nil
}

// retainedCheck finds the fenced cluster's retained messages that the new primary will not take, and those that it may have cleared.
type retainedCheck struct {
	primary *remote
	copied  time.Time // the recovery point, or zero if it is unknown
	since   time.Time // see standby.RetainedSince

	batch         []retainedVersion // each message twice: with its digest, and with none, which differs from any message
	bytes         int
	lost, brought []string
}

// note adds the message to a list of at most maxLogged messages.
func (v retainedVersion) note(list []string, outcome string) []string {
	if len(list) >= maxLogged {
		return append(list[:maxLogged], "more retained MQTT messages are affected than can be listed")
	}
	return append(list, fmt.Sprintf("the retained MQTT message of topic %.300q in virtual host %q %s", v.Topic, v.VHost, outcome))
}

// run reads the backup.
func (c *retainedCheck) run(ctx context.Context, file io.ReadSeeker) error {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	reader, err := backup.NewReader(file)
	for err == nil {
		var record backup.Record
		record, err = reader.Next()
		if r, is := record.(*backup.Retained); is {
			err = c.add(ctx, r)
		}
	}
	if err == io.EOF {
		err = c.flush(ctx)
	}
	return err
}

func (c *retainedCheck) add(ctx context.Context, r *backup.Retained) error {
	vhost, topic := []byte(r.VHost), []byte(r.Topic)
	c.batch = append(c.batch, retainedVersion{vhost, topic, digestOf(&r.Retained), r.Stored}, retainedVersion{vhost, topic, nil, r.Stored})
	if c.bytes += 2 * (len(vhost) + len(topic)); len(c.batch) < maxCompared && c.bytes < maxComparedBytes {
		return nil
	}
	return c.flush(ctx)
}

func (c *retainedCheck) flush(ctx context.Context) error {
	batch := c.batch
	if c.batch, c.bytes = nil, 0; len(batch) == 0 {
		return nil
	}
	body, err := json.Marshal(batch)
	if err != nil {
		return err
	}
	response, _, err := c.primary.call(ctx, envelope{Method: compareMethod}, bytes.NewReader(body))
	if err != nil {
		return err
	}
	exists := make([]bool, len(batch))
	for _, other := range response.Retained {
		if other.Index < 0 || other.Index >= len(batch) {
			return standby.Invalid("the other cluster's message is malformed; check that both clusters run the same release")
		}
		own, age := batch[other.Index], "an older"
		if exists[other.Index] = true; own.Digest == nil {
			continue
		}
		if other.Stored.After(own.stored) {
			if age = "a newer"; !own.stored.After(c.copied) { // the new primary had this version, and has replaced it
				continue
			}
		}
		c.lost = own.note(c.lost, "is not brought over, because the new primary has "+age+" one; to keep it, publish it there")
	}
	for i := 1; i < len(batch); i += 2 { // a cleared message leaves no trace, so it looks like one that never arrived
		if !exists[i] && batch[i].stored.Before(c.since) {
			c.lost = batch[i].note(c.lost, "is not brought over, because the new primary has probably cleared it; to keep it, publish it there")
		} else if !exists[i] {
			c.brought = batch[i].note(c.brought, "is brought over; if a client has cleared it on the new primary, clear it again")
		}
	}
	return nil
}
