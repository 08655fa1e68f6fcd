package config

import (
	"slices"

	"github.com/warrenmq/warren/broker/auth"
)

// completeAnonymous decides how clients without credentials log in. The defaults are RabbitMQ's: they try the password of guest.
func (s *Settings) completeAnonymous() {
	a, mqtt := &s.Node.Auth, &s.Node.Protocols.MQTTSettings
	hasUser, hasPassword := s.isSet("anonymous-login-user"), s.isSet("anonymous-login-pass")
	switch {
	case hasPassword && a.AnonymousPassword == "": // package auth would skip the password check
		s.warn("anonymous_login_pass is empty, so anonymous logins are refused; set a password, or set anonymous_login_user to none")
		a.AnonymousUser = ""
	case a.AnonymousUser != "guest" && a.AnonymousUser != "" && !hasPassword:
		s.warn("anonymous_login_pass is not set, so anonymous logins as %q try the password guest; set it to that user's password", a.AnonymousUser)
	}
	// A user of the operator's choice may be meant for MQTT only, so SASL clients get it only on request.
	if a.AnonymousUser != "guest" && !s.isSet("auth-mechanisms") {
		a.Mechanisms = slices.DeleteFunc(a.Mechanisms, func(name string) bool { return name == auth.Anonymous })
	}
	// An empty DefaultUser makes MQTT clients use the anonymous user.
	switch {
	case s.isSet("mqtt-default-user"):
		mqtt.AllowAnonymous = mqtt.AllowAnonymous && (mqtt.DefaultUser != "" || hasUser)
	case hasUser, hasPassword && !s.isSet("mqtt-default-pass"):
		mqtt.DefaultUser = ""
	}
}
