package config

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/node"
)

// checkSecurity refuses settings with which Warren would admit clients that RabbitMQ keeps out.
func (s *Settings) checkSecurity() error {
	for prefix, c := range map[string]tlsfiles.Client{"amqp_client": s.Node.LinkTLS.AMQP091, "amqp10_client": s.Node.LinkTLS.AMQP10} {
		if c.Unverified {
			s.warn("%s.ssl_options.verify = verify_none lets links accept any server's certificate, unless their URI sets verify", prefix)
		}
	}
	s.warnOfMissingRoots()
	return errors.Join(s.checkTrustStore(), s.checkErlangVerification(), s.checkProviderURLs())
}

// warnOfMissingRoots warns about each CA file that cannot verify any peer. This is not an error, because RabbitMQ also starts, and a
// listener can still serve clients without a certificate.
func (s *Settings) warnOfMissingRoots() {
	n := &s.Node
	files := map[string]tlsfiles.Client{
		"amqp_client.ssl_options.": n.LinkTLS.AMQP091, "amqp10_client.ssl_options.": n.LinkTLS.AMQP10,
		"auth_http.ssl_options.": n.Auth.HTTPService.TLS, "auth_ldap.ssl_options.": n.Auth.LDAPTLS,
		"definitions.tls.": s.definitionsTLS, "log.syslog.ssl_options.": s.syslogTLS, "xmpp.ssl_options.": n.XMPP.TLS,
	}
	for name, c := range n.Auth.ProviderTLS {
		files[providerPrefix(name)+"https."] = c
	}
	for prefix, f := range map[string]tlsfiles.Files{
		"ssl_options.": n.TLS, "management.ssl.": n.Management.TLS, "prometheus.ssl.": n.MetricsFiles,
		"web_stomp.ssl.": n.Protocols.WebSTOMP.TLS, "web_mqtt.ssl.": n.Protocols.WebMQTT.TLS, "web_amqp.tls.": n.Protocols.WebAMQP.TLS,
	} {
		files[prefix] = tlsfiles.Client{CA: f.CA, PartialChain: f.PartialChain, Unverified: f.ClientCerts == tlsfiles.NoClientCerts}
	}
	for _, prefix := range slices.Sorted(maps.Keys(files)) {
		if c := files[prefix]; c.CA != "" && !c.Unverified && !c.PartialChain {
			// An unreadable file is reported by the component that loads it.
			if authorities, err := tlsfiles.ReadAuthorities(c.CA); err == nil && !authorities.HasRoot() {
				s.warn("%scacertfile has no self-signed root CA, so every peer's certificate is refused; "+
					"add the root CA to the file, or set %sallow_partial_chain = true", prefix, prefix)
			}
		}
	}
}

// usesTLS reports whether a listener uses ssl_options.
func (s *Settings) usesTLS() bool {
	p := &s.Node.Protocols
	return s.Node.TLSListen+p.STOMP.TLSListen+p.MQTT.TLSListen+p.Stream.TLSListen != ""
}

// checkErlangVerification covers verify_peer in the Erlang form of ssl_options, which Warren does not apply.
func (s *Settings) checkErlangVerification() error {
	if s.erlang.verifyPeerSource == "" || !s.usesTLS() || s.Node.TLS.ClientCerts != tlsfiles.NoClientCerts {
		return nil
	}
	return fmt.Errorf("%s: rabbit ssl_options has verify_peer, which Warren does not read there, so clients would need no certificate; "+
		"set ssl_options.verify and ssl_options.cacertfile in the configuration file, or remove the option", s.erlang.verifyPeerSource)
}

// checkTrustStore covers RabbitMQ's trust store plugin, which makes the listeners require client certificates whatever ssl_options says.
func (s *Settings) checkTrustStore() error {
	if !s.usesTLS() || s.Node.TLS.ClientCerts == tlsfiles.RequireClientCerts || !slices.Contains(s.pluginNames, "rabbitmq_trust_store") {
		return nil
	}
	return errors.New("plugin rabbitmq_trust_store is not available, and without it the TLS listeners would accept clients without a certificate; " +
		"put the trusted certificates in ssl_options.cacertfile and set ssl_options.verify = verify_peer, or remove the plugin from enabled_plugins")
}

// checkProviderURLs refuses to fetch token signing keys without TLS. RabbitMQ makes no exception for loopback.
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
			if u, err := url.Parse(setting[1]); err == nil && u.Scheme == "http" {
				errs = errors.Join(errs, fmt.Errorf("%s%s must be an https URL; to accept the risk of plain HTTP, set auth_oauth2.allow_plain_http = true",
					providerPrefix(name), setting[0]))
			}
		}
	}
	return errs
}
