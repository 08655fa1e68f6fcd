//go:build system

package mqtt

import (
	"net"
	"net/http"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// changedSettings is the configuration of TestSettings.
const changedSettings = `
mqtt.allow_anonymous = false
mqtt.disconnect_on_unauthorized = false
mqtt.exchange = devices
mqtt.prefetch = 3
mqtt.max_session_expiry_interval_seconds = 30
mqtt.max_packet_size_unauthenticated = 500
mqtt.max_packet_size_authenticated = 1000
mqtt.topic_alias_maximum = 2
mqtt.sparkplug = true
mqtt.durable_queue_type = quorum
mqtt.ssl_cert_login = true
mqtt.ssl_cert_client_id_from = distinguished_name
ssl_cert_login_from = common_name
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = true
`

const (
	declareExchange = `PUT exchanges/%2F/devices {"type":"topic","durable":true}` + "\n"
	asGuest         = " user=guest pass=guest"
)

func settingScenarios() []scenario {
	return []scenario{
		{name: "anonymous clients are refused", versions: oldAndNew, steps: "a CONNECT"},
		{name: "CONNACK announces the configured limits", steps: declareExchange + `
			a CONNECT all keep` + asGuest + `
			a SUBSCRIBE ~/t q1
			queue mqtt-subscription-~aqos1
			a PUBLISH ~/t m alias=3 probe`},
		{name: "packets are limited", versions: oldAndNew, steps: declareExchange + `
			a CONNECT` + asGuest + ` will ~/will {500}
			a CONNECT` + asGuest + `
			a PUBLISH ~/t {900} q1
			a PUBLISH ~/t {1000} q1`},
		{name: "messages use the configured exchange and Sparkplug keys", steps: declareExchange, run: func(s *script) {
			next := s.consume("devices", "spBv1___0.~.#")
			s.play(`a CONNECT` + asGuest + `
				a SUBSCRIBE spBv1.0/~/+ q1
				a PUBLISH spBv1.0/~/NDATA m q1
				a read 1`)
			next()
			s.Check(s.AMQP().Publish("devices", s.Expand("spBv1___0.~.NCMD"), false, false, amqp.Publishing{}))
			s.play("a read 1")
		}},
		{name: "a denial keeps the connection", versions: oldAndNew, steps: declareExchange + `
			user ~u .* .* .*
			PUT topic-permissions/%2F/~u {"exchange":"devices","write":"ok$","read":"ok$"}
			w CONNECT` + asGuest + `
			w SUBSCRIBE ~/+ q1
			a CONNECT user=~u pass=secret
			a SUBSCRIBE ~/no q1 probe
			a PUBLISH ~/no zero probe
			a PUBLISH ~/no one q1
			a PINGREQ
			w PUBLISH ~/ok end q1
			w drain`},
		{name: "a missing exchange fails publishing and subscribing", steps: `
			PUT vhosts/~v
			PUT permissions/~v/guest ` + allowAll + `
			a CONNECT user=~v:guest pass=guest
			a PUBLISH ~/t m q1
			b CONNECT user=~v:guest pass=guest
			b SUBSCRIBE ~/t q1 probe`},
		{name: "a certificate names the user and the client ID", versions: oldAndNew, steps: `
			user ~u .* .* .*
			a CONNECT cert=~u id=CN=~u
			b CONNECT cert=~u id=other`, run: func(s *script) { s.connection("CN=~u") }},
		{name: "the certificate of an unknown user is refused", steps: "a CONNECT cert=~u id=CN=~u"},
		{name: "the vhost follows from certificate, port and user name", exclusive: true, steps: `
			user ~u .* .* .*`, run: func(s *script) {
			for _, v := range []string{"~name", "~port", "~cert"} {
				s.Change("PUT", "vhosts/"+v, "{}")
				s.Change("PUT", "permissions/"+v+"/~u", allowAll)
			}
			_, plain, _ := net.SplitHostPort(s.Node().MQTT)
			_, secure, _ := net.SplitHostPort(s.secure.address)
			s.Change("PUT", "global-parameters/mqtt_port_to_vhost_mapping", `{"value":{"`+plain+`":"~port","`+secure+`":"~port"}}`)
			s.Change("PUT", "global-parameters/mqtt_default_vhosts", `{"value":{"~mapped":"~cert"}}`)
			defer s.Change("DELETE", "global-parameters/mqtt_port_to_vhost_mapping", "")
			s.play(`a CONNECT user=~u pass=secret
				b CONNECT user=~name:~u pass=secret
				c CONNECT cert=~c id=CN=~c user=~name:~u pass=secret
				d CONNECT cert=~mapped id=CN=~mapped user=~u pass=secret
				e CONNECT cert=~u id=CN=~u`)
			for _, id := range []string{"~a", "~b", "CN=~mapped", "CN=~u"} {
				s.connection(id)
			}
		}},
		{name: "an alarm blocks only connections that publish", exclusive: true, steps: declareExchange + `
			p CONNECT` + asGuest + `
			a CONNECT` + asGuest, run: func(s *script) {
			s.Check(s.Node().LimitDisk(s.T.Context(), "900000GB"))
			s.Await("the alarm is raised", func() bool {
				status, _ := s.API("GET", "health/checks/alarms", "")
				return status == http.StatusServiceUnavailable
			})
			// During an alarm, RabbitMQ still reads twice from a publisher's socket, so only the third PUBLISH is expected to block.
			s.play(`p PUBLISH ~/other first
				a SUBSCRIBE ~/t q1
				a PINGREQ
				p silent
				p PUBLISH ~/other second
				p silent
				p PUBLISH ~/t blocked q1 nowait
				p silent`)
			s.Check(s.Node().LimitDisk(s.T.Context(), "50MB"))
			s.play("p response \n a read 1")
		}},
		{name: "maintenance mode disconnects clients", exclusive: true, steps: "a CONNECT" + asGuest, run: func(s *script) {
			if n := s.Node(); *record != "" {
				s.Check(cluster.RabbitMQCtl(s.T.Context(), n.Name, n.Environment(), "eval", "rabbit_maintenance:drain()."))
			} else {
				s.Check(n.Drain(s.T.Context()))
			}
			s.play("a closed")
		}},
	}
}
