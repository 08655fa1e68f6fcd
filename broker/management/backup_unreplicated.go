package management

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/standby"
)

// UnreplicatedFunc captures the messages of a fenced cluster that its standby lacked when it was promoted. It also returns the standby's
// recovery point, which is zero if the new primary cannot tell what it has. The capture then has whole queues.
type UnreplicatedFunc func(ctx context.Context, queues []*topology.Queue) (c Capture, recoveryPoint time.Time, err error)

// startUnreplicated captures the unreplicated messages. A fenced cluster does not change, so it needs no pause for a consistent cut.
func (s *backupAPI) startUnreplicated(ctx context.Context, b *startedBackup) (*startedBackup, error) {
	if s.unreplicated == nil {
		return nil, api.NewError(http.StatusNotImplemented, "not_implemented", "this server cannot have a standby")
	}
	definitions := s.exporter.ClusterDefinitions(ctx, func(*topology.Topology) {})
	text, err := json.Marshal(definitions.Exact())
	if err != nil {
		return nil, err
	}
	b.header.Cluster, b.header.Definitions = definitions.ClusterName, standby.MarkUnreplicated(text)
	b.progress.format = backup.VersionFor(b.header.Level)
	var recoveryPoint time.Time
	b.capture, recoveryPoint, err = s.unreplicated(ctx, b.queues)
	switch {
	case errors.Is(err, standby.ErrConflict), errors.Is(err, standby.ErrInvalid):
		return nil, api.NewError(http.StatusConflict, "conflict", err.Error())
	case errors.Is(err, queue.ErrInTransit):
		return nil, err
	case err != nil:
		return nil, api.NewError(http.StatusServiceUnavailable, "service_unavailable", err.Error())
	case recoveryPoint.IsZero():
		b.header.Definitions = standby.MarkWholeQueues(text)
	}
	if c, known := b.capture.(standby.OriginCapture); known {
		if _, since := c.Retained(); since.Unix() > 0 {
			b.header.Definitions = standby.MarkRetainedSince(text, since)
		}
		origin := c.Origin()
		b.header.Definitions = standby.MarkOverlapping(b.header.Definitions, c.Overlapping())
		if b.header.ID = origin.BackupID; origin.NothingToSave {
			b.backupContents, b.header.Definitions = backupContents{}, standby.MarkUnreplicated([]byte("{}"))
		}
	}
	b.header.EstimatedMessages, b.header.EstimatedBytes = b.capture.Size()
	return b, nil
}

// writeUnreplicated writes the unreplicated messages, retained messages and deduplication IDs, and the MQTT sessions that read those messages.
// It leaves out the state that the new primary has advanced on its own: MQTT flows, checkpoints and stored offsets.
func (s *backupAPI) writeUnreplicated(ctx context.Context, w *backup.Writer, b *startedBackup, scope backupScope) error {
	written, marker := make(map[mqttstate.QueueRef]bool), newDuplicateMarker(w.Write, b.capture, b.queues)
	after, withIDs := uint64(0), false
	if c, known := b.capture.(standby.OriginCapture); known {
		after, _ = c.Retained()
		withIDs = b.header.Level >= level.Seventh // a cluster below that level could not append them, and rejects such a backup anyway
	}
	err := b.capture.Read(b.queues, func(r backup.Record) error {
		switch r := r.(type) {
		case *backup.Queue:
			if !withIDs {
				r.DeduplicationRecords = 0
			}
			if r.Messages()+r.DeduplicationRecords > 0 {
				written[mqttstate.QueueRef{VHost: r.VHost, Name: r.Name}] = r.Messages() > 0
				return marker.begin(r)
			}
		case *backup.Window, *backup.Tracking:
			if withIDs {
				return w.Write(r)
			}
		case *backup.Message:
			return marker.add(r)
		}
		return nil
	})
	if err != nil || s.mqttStore == nil {
		return err
	}
	for _, vhost := range b.vhosts {
		has := func(name string) bool { return written[mqttstate.QueueRef{VHost: vhost, Name: name}] }
		if err := writeSessions(w, s.mqttStore, &b.progress, vhost, func(session *backup.Session) bool {
			return has(mqttstate.QueueName(session.ClientID)) ||
				slices.ContainsFunc(session.Shares, func(s mqttstate.Share) bool { return has(mqttstate.ShareQueueName(s.Name, s.Filter)) })
		}); err != nil {
			return err
		}
		if scope.queue != "" {
			continue
		}
		if err := writeRetained(ctx, w, s.mqttStore, vhost, after, s.now); err != nil {
			return err
		}
	}
	return nil
}
