package janitor

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
)

// Publisher publishes will messages through the core. For a user in the internal database, it first rechecks the permissions. Other auth
// backends cannot be asked without the client's credentials, so for their users the last check made during the connection stands.
type Publisher struct {
	Broker    *core.Broker
	Users     *auth.Checker
	Converter convert.Converter
}

// Publish implements Config.Publish. If one will fails temporarily, for example on a resource alarm or a quota, Publish fails the remaining
// wills without trying them. Each attempt could block for the same reason, while other virtual hosts wait for their turn.
func (p Publisher) Publish(ctx context.Context, vhost string, wills []Will, outcomes confirm.Listener) {
	ctx, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	// Skip client.Open, because it enforces the connection limits. Wills must be published even when those limits are reached.
	client := p.Broker.NewClient(conn{interrupt}, core.Info{Name: "MQTT wills", ProtocolLabel: "mqtt50", VHost: vhost, Internal: true})
	defer client.Close()
	client.SetIdentity(auth.Trusted("mqtt-wills", func(string) bool { return true }))
	ctx, cancel := client.CallContext(client.Start(ctx))
	defer cancel()
	session, err := client.NewSession(ctx, core.SessionOptions{Confirms: outcomes})
	for _, w := range wills {
		if err == nil || errors.Is(err, ErrUnpublishable) {
			if err = p.publish(ctx, session, w); err != nil && ctx.Err() != nil {
				err = context.Cause(ctx)
			} else if errors.Is(err, ErrUnpublishable) {
				client.CountRefusedPublish(err, 1)
			}
		}
		if err != nil {
			outcomes.Confirmed([]uint64{w.ID}, err)
		}
	}
}

// publish publishes one will message. If it returns nil, the outcome arrives later as a confirm from the core session.
func (p Publisher) publish(ctx context.Context, session *core.Session, w Will) error {
	if err := p.checkPermissions(w); err != nil {
		return fmt.Errorf("%w: %w", ErrUnpublishable, err)
	}
	m, err := p.Converter.Will(&w.Will.Message, w.Will.Retain, p.Broker.Config().Clock.Now())
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnpublishable, err)
	}
	publication := core.Publication{Message: *m, AliasKeys: m.Blind, Reliable: true, FailOnQuota: true, Broadcast: true, Accepted: true}
	publication.Message.Stamp = &w.Stamp
	if publication.View, err = message.Parse(m.Properties); err != nil {
		return fmt.Errorf("%w: %w", ErrUnpublishable, err)
	}
	if err := session.Route(ctx, &publication); err != nil {
		if core.Classify(err).Kind != core.Internal && !errors.Is(err, core.ErrQuota) {
			return fmt.Errorf("%w: %w", ErrUnpublishable, err)
		}
		return err
	}
	publication.Message.Blind = m.Blind // store the BCC keys with the message, because dead-lettering routes with them again
	return session.Publish(ctx, &publication, w.ID)
}

func (p Publisher) checkPermissions(w Will) error {
	if !w.Will.InternalUser {
		return nil
	}
	user, exchange := p.Users.InternalIdentity(w.User, w.ClientID), auth.Resource{VHost: w.VHost, Name: p.Converter.Exchange, Exchange: true}
	if err := user.CheckAccess(auth.Write, exchange); err != nil {
		return err
	}
	return user.CheckTopicAccess(auth.Write, exchange, p.Converter.RoutingKey(w.Will.Topic))
}

// conn implements core.Conn for a Publisher. It aborts a publish that is blocked by a resource alarm.
type conn struct{ interrupt context.CancelCauseFunc }

func (c conn) Blocked(reason string)      { c.interrupt(fmt.Errorf("publishing is blocked: %s", reason)) }
func (c conn) Disconnect(why *core.Error) { c.interrupt(why) }
func (conn) Flush()                       {}
func (conn) Attend(context.Context, bool) {}
func (conn) Interrupt()                   {}
func (conn) Status() core.Status          { return core.Status{} }
