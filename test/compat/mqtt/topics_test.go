//go:build system

package mqtt

func sharedScenarios() []scenario {
	return []scenario{
		{name: "each share and each ordinary subscription gets a copy", versions: allVersions, steps: `
			a CONNECT
			a SUBSCRIBE $share/one/~/+ q2
			b CONNECT keep
			b SUBSCRIBE $share/two/~/+ q1
			c CONNECT
			c SUBSCRIBE $share/one/~/#
			d CONNECT
			d SUBSCRIBE ~/+ q1
			p CONNECT
			p PUBLISH ~/t.1 m q2
			p PUBLISH ~/t end q2
			a drain
			b drain
			c drain
			d drain`},
		{name: "a member that leaves a share gets nothing more", versions: oldAndNew, steps: `
			a CONNECT
			a SUBSCRIBE $share/g/~/t,~/own q1
			b CONNECT
			b SUBSCRIBE $share/g/~/t q1
			a UNSUBSCRIBE $share/g/~/t
			p CONNECT
			p PUBLISH ~/t 1 q1
			p PUBLISH ~/t 2 q1
			b read 2
			p PUBLISH ~/own end q1
			a drain`},
		{name: "a share ends with its last member", steps: `
			a CONNECT
			a SUBSCRIBE $share/g/~/t q1
			a UNSUBSCRIBE $share/g/~/t
			a PUBLISH ~/t lost q1
			a SUBSCRIBE $share/g/~/t q1 sub-id=4
			a PUBLISH ~/t end q1
			a drain`},
		{name: "a share gets no retained messages", steps: `
			a CONNECT
			a PUBLISH ~/t kept q1 retain
			a SUBSCRIBE $share/g/~/t q1
			a PUBLISH ~/t end q1
			a drain`},
		{name: "an unfinished QoS 2 message of a share stays with its session", steps: `
			a CONNECT keep
			a SUBSCRIBE $share/g/~/t q2
			p CONNECT
			p PUBLISH ~/t m q2
			a read 1 hold
			b CONNECT
			b SUBSCRIBE $share/g/~/t q2
			a drop
			b silent
			a CONNECT keep
			a read 1`},
		{name: "a failure code discards a shared message", steps: `
			a CONNECT
			a SUBSCRIBE $share/g/~/t q1
			a PUBLISH ~/t refused q1
			a read 1 hold
			a PUBACK 1 reason=0x80
			a PUBLISH ~/t end q1
			a drain`},
	}
}

func topicScenarios() []scenario {
	all := []scenario{
		{name: "retained messages match wildcards", versions: allVersions, steps: `
			p CONNECT
			p PUBLISH ~/a/v1.0 dotted q2 retain
			p PUBLISH ~/a/v1/0 deeper q1 retain
			p PUBLISH ~/b parent retain
			p PUBLISH ~/a/deleted m q1 retain
			p PUBLISH ~/a/deleted - q1 retain
			a CONNECT
			a SUBSCRIBE ~/a/+ q2
			a read 1
			a SUBSCRIBE ~/+/+/0 q2
			a read 1
			a SUBSCRIBE ~/b/# q2 sub-id=5
			a read 1
			p PUBLISH ~/b end q1
			a drain`},
		{name: "overlapping filters deliver at the highest QoS with all identifiers", steps: `
			a CONNECT
			a SUBSCRIBE ~/+ sub-id=1
			a SUBSCRIBE ~/t q2 sub-id=268435455
			a SUBSCRIBE ~/end q1
			p CONNECT
			p PUBLISH ~/t m q2
			p PUBLISH ~/end end q1
			a drain`},
	}
	// Test all three kinds of subscription, because Warren uses a different topic matcher for each.
	for _, kind := range [][3]string{{"QoS 0", "", ""}, {"QoS 1", "", "q1"}, {"a persistent session", "keep", "q1"}} {
		subscribe := func(filters string) string {
			return "p CONNECT \n a CONNECT " + kind[1] + "\n a SUBSCRIBE " + filters + ",~end " + kind[2] + "\n"
		}
		publish := func(topics ...string) (steps string) {
			for _, topic := range topics {
				steps += "p PUBLISH " + topic + " m\n"
			}
			return steps + "p PUBLISH ~end end \n a drain"
		}
		all = append(all,
			scenario{name: "dots and asterisks are ordinary characters for " + kind[0], steps: subscribe("~/a.b,~/c/d,~/*,~/one/+,~/+/x.y/#") +
				publish("~/a.b", "~/a/b", "~/c.d", "~/c/d", "~/*", "~/z", "~/one/1.2", "~/one.1", "~/one/.", "~/p.q/x.y/r.s", "~/p/x/y")},
			scenario{name: "empty levels count for " + kind[0], steps: subscribe("~/a/+,~/b/#,/~,~//c") +
				publish("~/a", "~/a/", "~/a//", "~/b", "~/b/", "/~", "~", "~//c", "~/c", "~/A/x")},
			scenario{name: "a leading wildcard skips $ topics for " + kind[0], steps: subscribe("+/~/a,$x/~/b,~/+") +
				publish("$x/~/a", "x/~/a", "$x/~/b", "~/$x")},
		)
	}
	return all
}
