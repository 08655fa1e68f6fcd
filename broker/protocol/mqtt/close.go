package mqtt

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

// closeTimeout limits each of a closing connection's two waits: for its publishes, and for its final write.
const closeTimeout = time.Second

func (c *conn) handleDisconnect(p *packet.Control) error {
	if expiry, ok := p.Properties.Find(packet.SessionExpiry); ok {
		if c.settings.expiry == 0 && expiry.Number != 0 {
			return packet.Errorf(packet.ProtocolError, "DISCONNECT cannot set a Session Expiry Interval, because it was 0 in CONNECT")
		}
		if err := c.checkExpiryChange(expiry.Number); err != nil {
			return err
		}
		c.session.finalExpiry = new(min(expiry.Number, c.server.cfg.MaxSessionExpiry))
	}
	c.session.dropWill = c.session.dropWill || p.Reason == packet.Success
	return errDisconnected
}

// checkExpiryChange authorizes a change of the session expiry. A shorter expiry deletes the session's queues sooner, so it requires
// permission to delete them.
func (c *conn) checkExpiryChange(expiry uint32) error {
	if expiry >= c.settings.expiry {
		return nil
	}
	var record *mqttstate.Session
	c.server.cluster.Store.Read(func(s *mqttstate.State) { record, _ = s.Session(c.key) })
	return c.checkQueues(auth.Configure, c.storedQueues(record))
}

// close ends the connection. The connected argument is true if a successful CONNACK was sent.
func (c *conn) close(cause error, connected bool) {
	if reason := c.stopReason(); reason != nil && cause != errDisconnected {
		cause = reason
	}
	if core.IsClosed(cause) { // a closed cluster publishes no will, and the will would be stale when the cluster opens again
		c.session.dropWill = true
	}
	c.setCloseStatus(cause)
	c.box.close()
	c.nc.BeginClose()
	c.cancel()
	c.in.release()
	if !connected {
		c.session.dropWill = true
		c.cleanUp(cause)
		c.refuse(cause)
		return
	}
	c.counts.Connected.Add(-1)
	c.logClose(cause)
	c.countClose(cause)
	c.awaitPublishes() // wait so that publishes are acknowledged before the server's DISCONNECT, and stored before the will message
	written := c.out.Close(c.farewell(cause)...)
	c.paceCleanUp(cause)
	if !errors.Is(cause, errSocket) {
		c.nc.MarkGraceful()
	}
	unblock := time.AfterFunc(closeTimeout, func() { c.nc.Close() })
	defer unblock.Stop()
	c.nc.DiscardUntil(written)
}

// setCloseStatus chooses the status of a WebSocket's close frame, as RabbitMQ does.
func (c *conn) setCloseStatus(cause error) {
	if !c.nc.WebSocket || cause == errDisconnected || errors.Is(cause, errSocket) {
		return
	}
	switch reasonOf(cause) {
	case packet.KeepAliveTimeout, packet.SessionTakenOver, packet.AdministrativeAction, packet.MaximumConnectTime: // a normal closure
	case packet.ServerShuttingDown:
		c.nc.SetCloseStatus(listener.CloseGoingAway)
	default:
		c.nc.SetCloseStatus(listener.CloseProtocolError)
	}
}

func (c *conn) awaitPublishes() {
	c.core.Stop()
	if c.core.HasEffectsPending() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		c.client.AwaitClosed(ctx, nil, c.core) // AwaitClosed logs a timeout, so its error is ignored
	}
}

// farewell returns the DISCONNECT packet to send, if any.
func (c *conn) farewell(cause error) []item {
	if c.version != packet.V5 || cause == errDisconnected || errors.Is(cause, errSocket) {
		return nil
	}
	reason, text := explain(cause)
	if reason == packet.ServerUnavailable {
		reason = packet.ServerBusy // the closest reason code allowed in DISCONNECT
	}
	p := packet.Control{Type: packet.DISCONNECT, Reason: reason.In(packet.DISCONNECT), Properties: reasonString(text, c.out.maxPacketSize)}
	return []item{{payload: p.Append(nil, c.version)}}
}

// cleanUp requeues the unacknowledged messages and releases the session. The client ID stays registered meanwhile, so the
// next connection with that ID waits for the cleanup.
func (c *conn) cleanUp(cause error) {
	ctx, cancel := c.client.CallContext(context.Background())
	defer cancel()
	c.tasks.Wait()
	c.leaveFeed()
	if err := errors.Join(c.box.release(ctx, requeueAfter(cause)), c.closeSession(ctx)); err != nil {
		c.client.Logger().Warn("MQTT session cleanup is not confirmed yet; the node keeps retrying it", "client_id", c.key.ClientID, "error", err)
	}
	c.client.Close()
	c.server.clients.remove(c)
	if c.admitted != nil {
		c.admitted.Add(-1)
	}
}

// refuse reports why a connection attempt was rejected.
func (c *conn) refuse(cause error) {
	spoke := c.version != 0
	c.nc.LogFailure(cause, spoke, "protocol", "MQTT", "client_id", c.key.ClientID)
	if spoke {
		c.countClose(cause)
	}
	reason, text := explain(cause)
	if reason == packet.ServerShuttingDown || reason == packet.SessionTakenOver {
		reason = packet.ServerUnavailable
	}
	invalid := reason == packet.MalformedPacket || reason == packet.ProtocolError || reason == packet.TopicNameInvalid || reason == packet.PacketTooLarge
	if !spoke || (invalid && c.version != packet.V5) { // MQTT 3 has no return code for an invalid packet
		return
	}
	connack := packet.Connack{Reason: reason.In(packet.CONNACK), Properties: reasonString(text, c.out.maxPacketSize)}
	encoded := connack.Append(nil, c.version)
	if len(encoded) > c.out.maxPacketSize {
		return
	}
	err := c.nc.SetWriteDeadline(time.Now().Add(closeTimeout))
	if err == nil {
		_, err = c.nc.Write(encoded)
	}
	if err != nil {
		c.client.Logger().Debug("cannot send the refusal to an MQTT client", "error", err)
	}
}

func (c *conn) logClose(cause error) {
	level := slog.LevelWarn
	if cause == errDisconnected || cause == errShutdown || errors.Is(cause, errSocket) || reasonOf(cause) == packet.KeepAliveTimeout {
		level = slog.LevelInfo // devices disconnect routinely
	}
	c.log(level, "MQTT connection closed", "reason", cause)
}

// log writes a log line with the connection's attributes. It avoids allocating a logger for each connection.
func (c *conn) log(level slog.Level, message string, attrs ...any) {
	info := &c.client.Info
	about := []any{"connection", info.Name, "client_id", c.key.ClientID, "user", info.User, "vhost", info.VHost}
	c.server.node.Logger.Log(context.Background(), level, message, append(about, attrs...)...)
}
