//go:build system

package mqtt

const allowAll = `{"configure":".*","write":".*","read":".*"}`

func accessScenarios() []scenario {
	all := []scenario{
		{name: "the user name selects the vhost up to its last colon", versions: oldAndNew, steps: `
			user ~u .* .* .*
			PUT vhosts/~v:1
			PUT permissions/~v:1/~u ` + allowAll + `
			a CONNECT user=~v:1:~u pass=secret
			b CONNECT user=~u pass=secret id=~a
			a SUBSCRIBE ~/t q1
			b SUBSCRIBE ~/t q1
			a PUBLISH ~/t first q1 retain
			b PUBLISH ~/t end q1
			a PUBLISH ~/t end q1
			a drain
			b drain
			b SUBSCRIBE ~/t q1
			b PUBLISH ~/t end q1
			b drain`},
		{name: "publishing needs write access to the exchange", versions: oldAndNew, steps: `
			user ~u .* ^mqtt- .*
			a CONNECT user=~u pass=secret
			a PUBLISH ~/t m q1 probe
			a CONNECT user=~u pass=secret
			a PUBLISH ~/t m probe
			a CONNECT user=~u pass=secret
			a PUBLISH ~/t m retain probe
			b CONNECT
			b SUBSCRIBE ~/t
			b PUBLISH ~/t end
			b drain`},
		{name: "subscribing needs access to the queue and the exchange", versions: oldAndNew, steps: `
			user ~configure ^$ .* .*
			user ~write .* ^amq .*
			user ~read .* .* ^amq
			user ~exchange .* .* ^mqtt-
			user ~enough ^mqtt-subscription- ^mqtt-subscription- ^mqtt-subscription-|^amq.topic$
			a CONNECT user=~configure pass=secret
			a SUBSCRIBE ~/t q1 probe
			b CONNECT user=~write pass=secret
			b SUBSCRIBE ~/t q1 probe
			c CONNECT user=~read pass=secret
			c SUBSCRIBE ~/t q1 probe
			d CONNECT user=~exchange pass=secret
			d SUBSCRIBE ~/t q1 probe
			e CONNECT user=~configure pass=secret
			e SUBSCRIBE ~/t probe
			f CONNECT user=~exchange pass=secret
			f SUBSCRIBE ~/t probe
			g CONNECT user=~enough pass=secret
			g SUBSCRIBE ~/t q1
			g SUBSCRIBE ~/u`},
		{name: "topic permissions see the routing key and variables", versions: oldAndNew, steps: `
			user ~u .* .* .*
			PUT topic-permissions/%2F/~u {"exchange":"amq.topic","write":"^{username}\\.{client_id}\\.","read":"^{username}\\.[^#]*$"}
			a CONNECT user=~u pass=secret
			a SUBSCRIBE ~u/+/x q1
			a PUBLISH ~u/~a/x m q1
			a read 1
			a PUBLISH ~u/~b/x m q1 probe
			b CONNECT user=~u pass=secret
			b SUBSCRIBE ~u/ok,~u/#,~u/later q1 probe`},
		{name: "a will needs permission when it is sent", steps: `
			user ~u .* .* .*
			w CONNECT
			w SUBSCRIBE ~/will q1
			a CONNECT user=~u pass=secret will ~/will denied q1
			PUT permissions/%2F/~u {"configure":".*","write":"^$","read":".*"}
			a DISCONNECT reason=4
			b CONNECT will ~/will end q1
			b DISCONNECT reason=4
			w drain`},
		{name: "unsubscribing needs permission", steps: `
			user ~u .* .* .*
			a CONNECT user=~u pass=secret keep
			a SUBSCRIBE ~/t q1
			a DISCONNECT
			PUT topic-permissions/%2F/~u {"exchange":"amq.topic","write":".*","read":"^$"}
			a CONNECT user=~u pass=secret keep
			a UNSUBSCRIBE ~/t probe`},
		{name: "another user cannot resume a session without access to its queue", steps: `
			user ~u ^$ .* ^$
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			a DISCONNECT
			p CONNECT
			p PUBLISH ~/t m q1
			a CONNECT keep user=~u pass=secret
			a CONNECT user=~u pass=secret
			a CONNECT keep
			a read 1`},
		{name: "connection limits of users and vhosts apply", versions: oldAndNew, steps: `
			user ~u .* .* .*
			PUT user-limits/~u/max-connections {"value":0}
			a CONNECT user=~u pass=secret
			PUT vhosts/~v
			PUT permissions/~v/guest ` + allowAll + `
			PUT vhost-limits/~v/max-connections {"value":0}
			a CONNECT user=~v:guest pass=guest`},
		{name: "the queue limit of a vhost refuses a subscription", versions: oldAndNew, steps: `
			PUT vhosts/~v
			PUT permissions/~v/guest ` + allowAll + `
			PUT vhost-limits/~v/max-queues {"value":0}
			a CONNECT user=~v:guest pass=guest
			a SUBSCRIBE ~/t q1 probe`},
		{name: "deleting the user closes its connection", steps: `
			user ~u .* .* .*
			a CONNECT user=~u pass=secret`, run: func(s *script) {
			s.connection("~a")
			s.play("DELETE users/~u \n a closed")
		}},
	}
	for _, login := range [][2]string{
		{"a wrong password", "user=~u pass=wrong"}, {"an empty password", "user=~u pass=-"}, {"a name without a password", "user=~u"},
		{"an unknown vhost", "user=~missing:~u pass=secret"}, {"a vhost without permissions", "user=~v:~u pass=secret"},
	} {
		all = append(all, scenario{name: login[0] + " is refused", versions: oldAndNew, steps: "user ~u .* .* .* \n PUT vhosts/~v \n a CONNECT " + login[1]})
	}
	return append(all, scenario{name: "a password without a name is refused", steps: "a CONNECT pass=guest"})
}
