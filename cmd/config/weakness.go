package config

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/node"
)

// checkSecurity refuses settings with which Warren would admit clients that RabbitMQ keeps out.
func (s *Settings) checkSecurity() error {
	return errors.Join(s.checkTrustStore(), s.checkProviderURLs())
}

// checkTrustStore covers RabbitMQ's trust store plugin, which makes the listeners require client certificates whatever ssl_options says.
func (s *Settings) checkTrustStore() error {
	c, p := &s.Node, &s.Node.Protocols
	usesTLS := c.TLSListen+p.STOMP.TLSListen+p.MQTT.TLSListen+p.Stream.TLSListen != ""
	if !usesTLS || c.TLS.ClientCerts == tlsfiles.RequireClientCerts || !slices.Contains(s.pluginNames, "rabbitmq_trust_store") {
		return nil
	}
	return errors.New("plugin rabbitmq_trust_store is not available, and without it the TLS listeners would accept clients without a certificate; " +
		"put the trusted certificates in ssl_options.cacertfile and set ssl_options.verify = verify_peer, or remove the plugin from enabled_plugins")
}

// checkProviderURLs refuses to fetch token signing keys from another host without TLS.
func (s *Settings) checkProviderURLs() (errs error) {
	a := &s.Node.Auth
	inUse := slices.ContainsFunc(slices.Concat(a.Backends, a.APIBackends, []node.Step{a.Cache.Of}), func(step node.Step) bool {
		return step.Authenticates == node.OAuth2 || step.Authorizes == node.OAuth2
	})
	if !inUse || s.plainHTTPProviders {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(a.OAuth2.Providers)) {
		p := a.OAuth2.Providers[name]
		for _, setting := range [][2]string{{"issuer", p.Issuer}, {"jwks_uri", p.KeysURL}} {
			if u, err := url.Parse(setting[1]); err == nil && auth.IsCleartext(u) {
				errs = errors.Join(errs, fmt.Errorf("%s%s must be an https URL; to accept the risk of plain HTTP, set auth_oauth2.allow_plain_http = true",
					providerPrefix(name), setting[0]))
			}
		}
	}
	return errs
}
