package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/level"
	streamclient "github.com/warrenmq/warren/internal/broker/stream/client"
)

// NoStreamProtocol is the value of Config.SourceStream that reads streams over AMQP.
const NoStreamProtocol = "none"

// streamAccess says whether the source's streams can be read over the stream protocol.
type streamAccess struct {
	uri      amqpclient.URI
	obstacle string // "" if they can
}

func (m *Migration) streamConfig(vhost string) streamclient.Config {
	return streamclient.Config{URI: m.streams.uri.WithVHost(vhost), TLS: m.source.TLS, Name: "warrenctl migrate", Timeout: dialTimeout}
}

// findStreamProtocol sets m.streams. It logs in to a virtual host in which the source's user may read.
func (m *Migration) findStreamProtocol(ctx context.Context, vhost string) (err error) {
	m.streams = new(streamAccess)
	explicit := m.cfg.SourceStream != "" && m.cfg.SourceStream != NoStreamProtocol
	switch {
	case m.cfg.SourceStream == NoStreamProtocol:
		m.streams.obstacle = "--from-stream is " + NoStreamProtocol
	case m.source.isWarren():
		m.streams.obstacle = "the source is Warren, whose streams a backup copies exactly"
	case m.source.olderThan(3, 11):
		m.streams.obstacle = "the source is older than RabbitMQ 3.11"
	case m.target.level < level.Fourth:
		m.streams.obstacle = "Warren is below cluster level 4"
	case explicit:
		if m.streams.uri, err = m.explicitStreamURI(); err != nil {
			return err
		}
	default:
		m.streams.uri, m.streams.obstacle = m.source.streamListenerURI()
	}
	if m.streams.obstacle == "" {
		if err := m.checkStreamListener(ctx, vhost); err != nil {
			m.streams.obstacle = fmt.Sprintf("the source's stream protocol is not reachable at %s (%v); set its address with --from-stream",
				m.streams.uri.Address(), err)
		}
	}
	if explicit && m.streams.obstacle != "" {
		return errors.New("cannot use --from-stream: " + m.streams.obstacle)
	}
	return context.Cause(ctx)
}

// explicitStreamURI parses Config.SourceStream. The credentials default to those for AMQP.
func (m *Migration) explicitStreamURI() (amqpclient.URI, error) {
	uri, err := streamclient.ParseURI(m.cfg.SourceStream)
	switch {
	case err != nil:
		return uri, fmt.Errorf("invalid --from-stream: %w", err)
	case uri.Local(), uri.VHost() != "/" && uri.VHost() != m.cfg.VHost:
		return uri, errors.New("--from-stream needs a host and no virtual host, as in rabbitmq-stream://host:5552")
	case !uri.HasPassword():
		login := m.source.uri.Login()
		uri = uri.WithCredentials(cmp.Or(uri.User(), login.User), login.Password)
	}
	return uri, nil
}

// streamListenerURI combines the AMQP URI with the port of a stream listener. If AMQP uses TLS, only a TLS listener qualifies.
func (b *broker) streamListenerURI() (uri amqpclient.URI, obstacle string) {
	protocols := []string{"stream", "stream/ssl"}
	if b.uri.Secure() {
		protocols = protocols[1:]
	}
	for _, protocol := range protocols {
		i := slices.IndexFunc(b.overview.Listeners, func(l listener) bool { return l.Protocol == protocol && l.Node == b.overview.Node && l.Port != 0 })
		if i >= 0 {
			host, _ := b.uri.Endpoint()
			return b.uri.WithEndpoint(host, strconv.Itoa(b.overview.Listeners[i].Port), protocol == "stream/ssl"), ""
		}
	}
	return uri, fmt.Sprintf("the source reports no listener for %s; enable the plugin rabbitmq_stream there, or set --from-stream", protocols[0])
}

// checkStreamListener also checks the cluster's name. A source in a container reports its internal port, which may lead to another broker.
func (m *Migration) checkStreamListener(ctx context.Context, vhost string) error {
	conn, err := streamclient.Dial(ctx, m.streamConfig(vhost))
	if err != nil {
		return err
	}
	defer conn.Close()
	return m.checkStreamCluster(conn)
}

func (m *Migration) checkStreamCluster(conn *streamclient.Conn) error {
	if name := conn.ClusterName(); name != m.source.overview.ClusterName {
		return fmt.Errorf("the address belongs to cluster %q, but the source is cluster %q", name, m.source.overview.ClusterName)
	}
	return nil
}

// chooseStreamProtocol decides how a stream is read. A copy must continue over the protocol with which it began.
func (m *Migration) chooseStreamProtocol(ctx context.Context, j *job) (err error) {
	if m.streams == nil {
		if err := m.findStreamProtocol(ctx, j.vhost); err != nil {
			return err
		}
	}
	earlier, err := readRecord(m.cfg.StateFile, j.queueName)
	switch {
	case err != nil:
		return err
	case earlier.StreamProtocol && m.streams.obstacle != "":
		j.problem = "its copy began over the stream protocol, and cannot continue because " + m.streams.obstacle
	case m.streams.obstacle != "":
		j.overAMQP = m.streams.obstacle
	case !earlier.StreamProtocol && (earlier.NextOffset > 0 || earlier.Pass != nil || earlier.Interrupted):
		j.overAMQP = "an earlier run began to copy it that way"
	case !j.atTarget.Stream:
		j.overAMQP = "it is not a stream in Warren"
	default:
		j.overStreamProtocol = true
	}
	return nil
}

// describeCopy reports the effects of copying a stream over the stream protocol.
func (m *Migration) describeCopy(j *job, existing listedQueue) {
	m.Plan.add(Differs, j.String(), "is a stream, so its messages are copied and stay at the source; RabbitMQ does not reveal the filter values of "+
		"stream protocol publishers, so filtering consumers get those copied messages only with match-unfiltered")
	if !m.marksCopy(j) {
		m.Plan.add(Differs, j.String(), "is not protected while it is copied, because Warren's upgrade is not finished; "+
			"consumers that start before the migration is complete can skip messages")
	}
	if existing.Messages > 0 && !m.Plan.Resumed {
		m.Plan.add(Differs, j.String(), "is not empty in Warren, so offsets change, and stored consumer offsets and publisher sequences are not migrated; "+
			"messages that were copied with another state file are copied again")
	}
}
