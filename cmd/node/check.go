package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tracing"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/security"
)

const (
	// groupsPerNodeMax caps GroupsPerNode. Each group has its own Raft instance, so a mistyped value could exhaust memory.
	groupsPerNodeMax = 1024
	// stallTimeoutMin is the minimum StallTimeout. With a shorter timeout, a normal fsync on a healthy disk could stop the node.
	stallTimeoutMin = 100 * time.Millisecond
)

// Check reports every setting that would make Run fail during startup. Unlike Validate, it reads
// certificates and keys and resolves the node's own addresses. It does not use the data directory or the
// configured ports, so it is safe to call while the node is running.
func (c Config) Check() error {
	if err := c.Validate(); err != nil {
		return err
	}
	c.Logger = slog.New(slog.DiscardHandler)
	c = c.withDefaults()
	_, _, errBackends := c.Auth.steps(outgoing{logger: c.Logger})
	_, errLogin := c.login(outgoing{logger: c.Logger})
	_, errListeners := c.addListeners(nil, c.coreListeners()...)
	return errors.Join(
		c.checkLimits(), cmp.Or(c.checkClientLimits(), c.validateClientLimits()), c.checkPathPrefix(),
		c.checkCertificates(), cmp.Or(errBackends, errLogin), cmp.Or(errListeners, c.checkPeering()), c.checkRequiredPlugins(), c.checkXMPP(),
		c.checkObjectStoreClient(),
	)
}

func (c *Config) checkLimits() error {
	var errs []error
	if c.Replicas > meta.MaxReplicas {
		errs = append(errs, c.invalid("replicas", "%d is above the maximum of %d", c.Replicas, meta.MaxReplicas))
	}
	if c.GroupsPerNode > groupsPerNodeMax {
		errs = append(errs, c.invalid("groups-per-node", "%d is above the maximum of %d", c.GroupsPerNode, groupsPerNodeMax))
	}
	if c.StallTimeout < stallTimeoutMin {
		errs = append(errs, c.invalid("stall-timeout", "%v is below the minimum of %v", c.StallTimeout, stallTimeoutMin))
	}
	return errors.Join(errs...)
}

// checkClientLimits repeats some checks of validateClientLimits, so that the error can name the invalid setting.
func (c *Config) checkClientLimits() error {
	errs := []error{c.checkFrameSizes()}
	if limit := math.MaxUint16 * time.Second; c.Heartbeat > limit {
		errs = append(errs, c.invalid("heartbeat", "%.0f seconds is above the maximum of %.0f seconds", c.Heartbeat.Seconds(), limit.Seconds()))
	}
	if c.MaxMessageBytes > wire.BodySizeMax {
		errs = append(errs, c.invalid("max-message-size", "%d bytes is above the maximum of %d bytes (%d MiB)",
			c.MaxMessageBytes, wire.BodySizeMax, wire.BodySizeMax>>20))
	}
	if c.Prefetch > math.MaxUint16 {
		errs = append(errs, c.invalid("default-prefetch", "%d is above the maximum of %d", c.Prefetch, math.MaxUint16))
	}
	return errors.Join(errs...)
}

func (c *Config) checkFrameSizes() error {
	const largest = 64 << 20
	frame, initial := c.FrameMax, c.InitialFrameMax // 0 means the default, which the checks below skip and ValidateLimits covers
	switch {
	case frame != 0 && (frame < wire.FrameMinSize || frame > largest):
		return c.invalid("frame-max", "%d is out of range; use %d to %d bytes", frame, max(initial, wire.FrameMinSize), largest)
	case initial != 0 && initial < wire.FrameMinSize:
		return c.invalid("initial-frame-max", "%d is below the minimum of %d bytes", initial, wire.FrameMinSize)
	case frame == 0 || initial <= frame:
		return nil
	case c.origin("initial-frame-max").Default:
		return c.invalid("frame-max", "%d is below initial_frame_max, which defaults to %d; raise frame_max or lower initial_frame_max", frame, initial)
	}
	return c.invalid("initial-frame-max", "%d is above frame_max, which is %d; lower initial_frame_max or raise frame_max", initial, frame)
}

func (c *Config) checkPathPrefix() error {
	if err := c.Management.Front.Validate(); err != nil {
		return c.invalid("management-prefix", "%w", err)
	}
	return nil
}

func (c *Config) checkCertificates() error {
	_, errLinks := outgoing{}.links(c.LinkTLS)
	_, errTraces := outgoing{}.traces(c)
	errs := []error{errLinks, errTraces}
	for _, l := range []struct {
		flag, address string
		files         tlsfiles.Files
	}{
		{"tls-listen", c.TLSListen, c.TLS}, {"management-tls", c.Management.TLSListen, c.managementTLS()}, {"metrics-tls", c.MetricsTLS, c.metricsTLS()},
	} {
		if l.address == "" {
			continue
		}
		l.files.Logger = c.Logger
		if _, err := l.files.Config(); err != nil {
			errs = append(errs, c.invalid(l.flag, "cannot set up TLS: %w", err))
		}
	}
	return errors.Join(errs...)
}

// listenerSetting holds a listener's flag name and comma-separated addresses.
type listenerSetting struct{ flag, addresses string }

// boundAddress is one address of a listener.
type boundAddress struct {
	flag, address, network string
	*net.TCPAddr
}

// coreListeners returns the listeners that do not belong to an optional protocol.
func (c *Config) coreListeners() []listenerSetting {
	return []listenerSetting{
		{"listen", c.Listen}, {"tls-listen", c.TLSListen}, {"management", c.Management.Listen}, {"management-tls", c.Management.TLSListen},
		{"metrics", c.Metrics}, {"metrics-tls", c.MetricsTLS}, {"peer", c.Peer}, {"gossip", c.Gossip},
	}
}

// addListeners appends the listeners' addresses to all. It fails if an address does not belong to this machine, or if two listeners would
// use the same port.
func (c *Config) addListeners(all []boundAddress, listeners ...listenerSetting) ([]boundAddress, error) {
	var errs []error
	for _, l := range listeners {
		if l.addresses == "" || (l.flag == "listen" && l.addresses == Nowhere) {
			continue
		}
		for address := range strings.SplitSeq(l.addresses, ",") {
			a, err := localAddress(address)
			if err != nil {
				errs = append(errs, c.invalid(l.flag, "cannot listen on %s: %w", address, err))
				continue
			}
			this := boundAddress{l.flag, address, c.networkOf(address), a}
			for _, other := range all {
				if !this.covers(other) && !other.covers(this) {
					continue
				}
				blamed := this
				if c.origin(this.flag).Default { // if this listener has its default address, report the conflict as an error in the other listener's setting
					blamed, other = other, this
				}
				rival := c.origin(other.flag).String()
				if other.flag == blamed.flag {
					rival = "this setting's other address " + other.address
				}
				errs = append(errs, c.invalid(blamed.flag, "address %s is also used by %s; give each listener its own port", blamed.address, rival))
			}
			all = append(all, this)
		}
	}
	return all, errors.Join(errs...)
}

// localAddress resolves an address and checks that it belongs to this machine. The check binds an ephemeral port.
func localAddress(address string) (*net.TCPAddr, error) {
	a, err := net.ResolveTCPAddr("tcp", address)
	if err != nil || isWildcard(a) {
		return a, err
	}
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: a.IP, Zone: a.Zone})
	if err != nil {
		return nil, err
	}
	return a, ln.Close()
}

func isWildcard(a *net.TCPAddr) bool { return a.IP == nil || a.IP.IsUnspecified() }

// covers reports whether a listener on a would take the clients of b.
func (a boundAddress) covers(b boundAddress) bool {
	inFamily := a.network == "tcp" || (a.network == "tcp4") == (b.IP.To4() != nil)
	return a.Port != 0 && a.Port == b.Port && ((isWildcard(a.TCPAddr) && inFamily) || (a.IP.Equal(b.IP) && a.Zone == b.Zone))
}

// checkPeering checks the secret, the node's certificate and the gossip settings.
func (c *Config) checkPeering() error {
	if c.Secret != "" && len(c.Secret) < security.MinSecretBytes {
		return c.invalid("secret", "the cluster secret is %d bytes long; use at least %d bytes", len(c.Secret), security.MinSecretBytes)
	}
	keys, err := c.clusterKeys()
	if err != nil {
		return err
	}
	gossip := membership.Config{
		Name: c.Name, Incarnation: "0123456789abcdef", Epoch: 1, Zone: c.Zone, Version: c.Version,
		BindAddr: c.Gossip, AdvertiseAddr: c.Advertise, Seeds: c.Seeds,
	}
	if keys != nil {
		gossip.Key = keys.GossipKey()
		if _, _, err := keys.NodeTLS(c.Name + "@" + gossip.Incarnation); err != nil {
			return err
		}
	}
	if err := gossip.Validate(); err != nil || c.Advertise == "" {
		return err
	}
	host, _, err := net.SplitHostPort(c.Advertise)
	if err != nil { // the port is optional
		host = strings.Trim(c.Advertise, "[]")
	}
	ips, err := net.LookupHost(host)
	if err != nil {
		return c.invalid("advertise", "cannot resolve %q: %w", c.Advertise, err)
	}
	hasIPv4 := slices.ContainsFunc(ips, func(ip string) bool { return net.ParseIP(ip).To4() != nil })
	for _, l := range []struct{ flag, address string }{{"gossip", c.Gossip}, {"peer", c.Peer}} {
		if port, ok := strings.CutPrefix(l.address, "0.0.0.0:"); ok && !hasIPv4 {
			err = errors.Join(err, c.invalid(l.flag, "address %s accepts only IPv4, but this node advertises %s; use :%s", l.address, ips[0], port))
		}
	}
	return err
}

func badHeaders(headers string) error {
	_, err := tracing.ParseHeaders(headers)
	return err
}

func badEndpoint(endpoint string) error {
	_, _, err := tracing.ParseEndpoint(endpoint)
	return err
}

// Origin identifies the source of a setting, for use in error messages.
type Origin struct {
	Name    string // the key, variable or flag
	Place   string // file and line, or the RABBITMQ_* variable that set the key; "" for other sources
	Default bool   // true if the operator has not configured the setting
}

// Prefix names the setting at the start of an error, as in "warren.conf:3: frame_max".
func (o Origin) Prefix() string {
	if o.Place != "" {
		return o.Place + ": " + o.Name
	}
	return o.String()
}

// String names the setting inside a sentence, as in "frame_max (warren.conf:3)".
func (o Origin) String() string {
	switch {
	case o.Default:
		return o.Name + " (default value)"
	case o.Place != "":
		return o.Name + " (" + o.Place + ")"
	}
	return o.Name
}

func (c *Config) origin(flag string) Origin {
	if o, ok := c.Origins[flag]; ok {
		return o
	}
	return Origin{Name: "--" + flag}
}

// invalid returns an error about the setting with the given flag name.
func (c *Config) invalid(flag, format string, args ...any) error {
	return fmt.Errorf("%s: %w", c.origin(flag).Prefix(), fmt.Errorf(format, args...))
}
