//go:build system

package mqtt

func qos2Scenarios() []scenario {
	return []scenario{
		{name: "QoS 2 is delivered at the lower QoS", versions: allVersions, steps: `
			a CONNECT
			a SUBSCRIBE ~/t q2
			b CONNECT keep
			b SUBSCRIBE ~/t q1
			c CONNECT
			c SUBSCRIBE ~/t
			p CONNECT
			p PUBLISH ~/t two q2 id=65535
			p PUBLISH ~/t one q1
			a read 2
			b read 2
			c read 2`},
		{name: "a repeated PUBLISH is forwarded once until PUBREL", versions: oldAndNew, steps: `
			a CONNECT
			a SUBSCRIBE ~/t q2
			p CONNECT
			p PUBLISH ~/t first q2 hold
			p PUBLISH ~/t first q2 dup hold
			p PUBREL 1
			p PUBLISH ~/t second q2
			p PUBLISH ~/t end q2
			a drain`},
		{name: "a publisher resumes each step of QoS 2", versions: allVersions, steps: `
			a CONNECT
			a SUBSCRIBE ~/t q2
			p CONNECT keep
			p PUBLISH ~/t first q2 id=7 hold
			p drop
			p CONNECT keep
			p PUBLISH ~/t first q2 id=7 dup hold
			p drop
			p CONNECT keep
			p PUBREL 7
			p drop
			p CONNECT keep
			p PUBREL 7
			p PUBLISH ~/t end q2 id=7
			a drain`},
		{name: "a subscriber resumes each step of QoS 2", versions: allVersions, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q2
			p CONNECT
			p PUBLISH ~/t m q2
			a read 1 hold
			a drop
			a CONNECT keep
			a read 1 hold
			a PUBREC 1
			a drop
			a CONNECT keep
			a read 1
			a DISCONNECT
			a CONNECT keep
			p PUBLISH ~/t end q2
			a drain`},
		{name: "a failure code in PUBREC discards the message", steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q2
			p CONNECT
			p PUBLISH ~/t refused q2
			a read 1 hold
			a PUBREC 1 reason=0x80
			a DISCONNECT
			a CONNECT keep
			p PUBLISH ~/t end q2
			a drain`},
		{name: "a clean start forgets unreleased packet IDs", versions: oldAndNew, steps: `
			p CONNECT keep
			p PUBLISH ~/other m q2 hold
			p drop
			a CONNECT
			a SUBSCRIBE ~/t q2
			p CONNECT
			p PUBLISH ~/t end q2
			a drain`},
	}
}

func resumeScenarios() []scenario {
	return []scenario{
		{name: "messages are resent in order with their packet IDs", versions: allVersions, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q2
			p CONNECT
			p PUBLISH ~/t 1 q1
			p PUBLISH ~/t 2 q1
			p PUBLISH ~/t 3 q2
			a read 3 hold
			a PUBACK 1
			a DISCONNECT
			p PUBLISH ~/t 4 q1
			a CONNECT keep
			a read 3 hold`},
		{name: "a takeover resends the messages in flight", versions: oldAndNew, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q1
			a PUBLISH ~/t m q1
			a read 1 hold
			b CONNECT keep id=~a
			b read 1`},
		{name: "a message in flight is resent after UNSUBSCRIBE", versions: oldAndNew, steps: `
			a CONNECT keep
			a SUBSCRIBE ~/t q2
			a PUBLISH ~/t m q2
			a read 1 hold
			a UNSUBSCRIBE ~/t
			a drop
			a CONNECT keep
			a read 1`},
		{name: "a delayed will is retained", steps: `
			w CONNECT
			w SUBSCRIBE ~/will q2 as-published
			a CONNECT keep will ~/will gone q2 retain delay=1
			a drop
			w read 1
			b CONNECT
			b SUBSCRIBE ~/will q2
			b read 1`},
	}
}
