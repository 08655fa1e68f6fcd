package amqpclient

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

const anonymous = "ANONYMOUS"

// uriOptions10 holds the URI parameters specific to AMQP 1.0.
type uriOptions10 struct {
	enabled               bool
	hostname, containerID string
}

// ParseURI10 parses a URI for an AMQP 1.0 connection. Unlike ParseURI, it also accepts the parameters of RabbitMQ's AMQP 1.0 client.
func ParseURI10(s string) (URI, error) {
	p := uriParser{URI: URI{amqp10: uriOptions10{enabled: true}}}
	u, err := p.parse(s)
	if err == nil && u.vhost != "" && u.amqp10.hostname != "" {
		return URI{}, errors.New("invalid AMQP URI: give either a virtual host or the parameter hostname")
	}
	return u, err
}

// dialLink connects, logs in, begins a session and attaches a link. It returns the link and the server's attach frame. The caller must then
// start the link's reader.
func dialLink(ctx context.Context, u URI, cfg Config, attach *wire10.Attach) (l *link, reply *wire10.Attach, err error) {
	timeout := cmp.Or(u.connectTimeout, defaultConnectTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no response within %v", timeout))
	defer cancel()
	defer func() {
		if err != nil {
			err = fmt.Errorf("cannot connect to %v: %w", u, u.hideIn(cmp.Or(context.Cause(ctx), err)))
		}
	}()
	cfg.TLS, cfg.TLSCheck = cmp.Or(cfg.TLS10, cfg.TLS), cmp.Or(cfg.TLSCheck10, cfg.TLSCheck)
	files, err := cfg.Certificates.prepare(&u, &cfg, true)
	if err != nil {
		return nil, nil, err
	}
	defer func() { files.afterDial(err) }()
	socket, stream, err := OpenTransport(ctx, u, cfg)
	if err != nil {
		return nil, nil, err
	}
	l = &link{
		socket: socket, stream: stream, changed: make(chan struct{}), wake: make(chan struct{}, 1), done: make(chan struct{}),
		messageSizeMax: cmp.Or(cfg.MessageSizeMax, wire.BodySizeMax) + sectionBytesMax,
	}
	random := "warren-" + rand.Text()
	attach.Name, u.amqp10.containerID = cmp.Or(cfg.LinkName, random), cmp.Or(u.amqp10.containerID, random)
	stop := context.AfterFunc(ctx, func() { socket.Close() })
	reply, err = l.handshake(u, &cfg, attach)
	if !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		l.abort(err)
		return nil, nil, err
	}
	files.releaseWhen(l.done, &l.running)
	return l, reply, nil
}

func (l *link) handshake(u URI, cfg *Config, attach *wire10.Attach) (*wire10.Attach, error) {
	if secured, ok := l.stream.(*tls.Conn); ok {
		if err := secured.Handshake(); err != nil {
			return nil, fmt.Errorf("TLS handshake failed: %w", err)
		}
	}
	l.running.Go(l.write)
	in := bufio.NewReaderSize(linkSource{l}, flushBytes)
	frameMax := min(cmp.Or(u.frameMax, defaultFrameMax), frameMaxLimit)
	l.frames = wire10.NewReader(in, max(frameMax, defaultFrameMax))

	hostname := cmp.Or(u.amqp10.hostname, u.host)
	if u.vhost != "" || u.Local() {
		hostname = "vhost:" + u.VHost()
	}
	l.sendBytes([]byte(wire10.HeaderSASL))
	if err := expectHeader(in, wire10.HeaderSASL); err != nil {
		return nil, err
	}
	if err := l.login(u, hostname); err != nil {
		return nil, fmt.Errorf("login failed: %w", err)
	}

	properties := wire10.Map{{Key: wire10.Symbol("product"), Value: "Warren"}, {Key: wire10.Symbol("connection_name"), Value: cfg.Name}}
	if cfg.AppendTimes {
		properties = append(properties, wire10.Entry{Key: wire10.Symbol(origin.AppendTime), Value: true})
	}
	heartbeat := cmp.Or(u.heartbeat, defaultHeartbeat)
	l.sendBytes(wire10.AppendFrame([]byte(wire10.HeaderAMQP), 0, &wire10.Open{
		ContainerID: u.amqp10.containerID, Hostname: hostname,
		MaxFrameSize: frameMax, IdleTimeout: uint32(heartbeat.Milliseconds()), Properties: properties,
	}))
	if err := expectHeader(in, wire10.HeaderAMQP); err != nil {
		return nil, err
	}
	open, err := roundTrip[*wire10.Open](l, nil)
	if errors.Is(err, io.EOF) { // Warren and RabbitMQ refuse a connection without giving a reason, so list the likely causes
		return nil, fmt.Errorf("%w after the login; check the virtual host's name, the user's access to it, and the connection limits", err)
	} else if err != nil {
		return nil, err
	}
	if open.MaxFrameSize < wire10.MinMaxFrameSize {
		return nil, protocolError("the server's max-frame-size %d is below the minimum of %d", open.MaxFrameSize, wire10.MinMaxFrameSize)
	}
	product, _ := open.Properties.Get("product")
	information, _ := open.Properties.Get("information")
	l.hasStreams, l.isWarren = hasStreams(product, information), isWarren(information)
	if !l.hasStreams && attach.Role == wire10.Receiver {
		attach.Source.Filter = nil // the filter holds the stream offset, which a broker without streams may reject
	}
	l.frameMax = int(min(frameMax, open.MaxFrameSize))
	if open.IdleTimeout > 0 {
		l.running.Go(func() { l.sendHeartbeats(time.Duration(max(open.IdleTimeout/2, 100)) * time.Millisecond) })
	}

	begin, err := roundTrip[*wire10.Begin](l, &wire10.Begin{IncomingWindow: sessionWindow, OutgoingWindow: sessionWindow, HandleMax: probeHandle})
	if err != nil {
		return nil, err
	}
	l.nextIncoming, l.remoteWindow = begin.NextOutgoingID, begin.IncomingWindow
	reply, err := roundTrip[*wire10.Attach](l, attach)
	if err != nil {
		return nil, err
	}
	if (attach.Role == wire10.Sender && reply.Target == nil) || (attach.Role == wire10.Receiver && reply.Source == nil) {
		detach, err := roundTrip[*wire10.Detach](l, nil)
		if err != nil {
			return nil, err
		}
		return nil, serverError("refused the link", detach.Error)
	}
	l.remoteHandle, l.readTimeout = reply.Handle, 2*heartbeat
	return reply, nil
}

// expectHeader reads and checks the server's protocol header. Errors never quote the received bytes, because a URI that points to a
// non-AMQP service could then expose that service's data.
func expectHeader(in io.Reader, want string) error {
	got := make([]byte, len(want))
	_, err := io.ReadFull(in, got)
	if err == nil && string(got) != want {
		err = errors.New("unexpected response")
	}
	if err != nil {
		return fmt.Errorf("no AMQP 1.0 greeting (%w); check the port, and whether it needs amqp or amqps", err)
	}
	return nil
}

// login authenticates with the first SASL mechanism supported by both the URI and the server. If the URI has no user, login prefers
// ANONYMOUS to the guest user.
func (l *link) login(u URI, hostname string) error {
	offer, err := roundTrip[*wire10.SASLMechanisms](l, nil)
	if err != nil {
		return err
	}
	wanted := strings.Fields(cmp.Or(u.mechanisms, plain))
	if u.mechanisms == "" && u.user == "" && !u.Local() {
		wanted = []string{anonymous, plain}
	}
	i := slices.IndexFunc(wanted, func(m string) bool { return m != amqPlain && slices.Contains(offer.Mechanisms, wire10.Symbol(m)) })
	if i < 0 {
		return fmt.Errorf("the server offers the mechanisms %.40q, but not %s; set sasl in the URI",
			offer.Mechanisms[:min(len(offer.Mechanisms), 8)], strings.Join(wanted, " or "))
	}
	request := &wire10.SASLInit{Mechanism: wire10.Symbol(wanted[i]), InitialResponse: []byte{}, Hostname: hostname}
	if wanted[i] == plain {
		request.InitialResponse = []byte("\x00" + cmp.Or(u.user, "guest") + "\x00" + *cmp.Or(u.password, new("guest")))
	}
	outcome, err := roundTrip[*wire10.SASLOutcome](l, request)
	if err == nil && outcome.Result != wire10.SASLOK {
		err = fmt.Errorf("the server refused mechanism %s with SASL code %d; check the credentials", wanted[i], outcome.Result)
	}
	return err
}

// roundTrip sends request if it is not nil. It then reads the response, which must have type P.
func roundTrip[P wire10.Performative](l *link, request wire10.Performative) (response P, err error) {
	if request != nil {
		l.sendBytes(wire10.AppendFrame(nil, 0, request))
	}
	for {
		p, _, err := l.next()
		if err != nil {
			return response, err
		}
		switch p := p.(type) {
		case P:
			return p, nil
		case *wire10.Flow:
			l.sessionFlow(p)
		default:
			return response, unexpected(p)
		}
	}
}
