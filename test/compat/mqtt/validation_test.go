//go:build system

package mqtt

// Each scenario sends one invalid packet. The broker must then close the connection.
func validationScenarios() (all []scenario) {
	const connect, dial = "a CONNECT \n a ", "a dial \n a raw "
	for _, c := range []struct {
		name     string
		versions []string
		steps    string
	}{
		{"a packet before CONNECT", old, dial + "c000"},
		{"a wrong protocol name", old, dial + "100d 00044d515458 04 02 0000 000161"},
		{"the reserved CONNECT flag", old, dial + "100d 00044d515454 04 03 0000 000161"},
		{"a will QoS without a will", old, dial + "100d 00044d515454 04 0a 0000 000161"},
		{"a second CONNECT", old, connect + "raw 100d 00044d515454 04 02 0000 000161"},
		{"a wildcard in a topic", oldAndNew, connect + "PUBLISH ~/+ m q1"},
		{"an empty topic", oldAndNew, connect + "PUBLISH - m q1"},
		{"invalid UTF-8 in a topic", oldAndNew, connect + "PUBLISH ~/%ff m q1"},
		{"a surrogate in a topic", oldAndNew, connect + "PUBLISH ~/%ed%a0%80 m q1"},
		{"NUL in a topic", oldAndNew, connect + "PUBLISH ~/%00 m q1"},
		{"QoS 3", oldAndNew, connect + "PUBLISH ~/t m q3"},
		{"packet ID 0", oldAndNew, connect + "PUBLISH ~/t m q1 id=0"},
		{"a length of five bytes", oldAndNew, connect + "raw 30 8080808001"},
		{"packet type 0", oldAndNew, connect + "raw 0000"},
		{"a wrong flag in PUBREL", oldAndNew, connect + "raw 6002 0001"},
		{"a wrong flag in SUBSCRIBE", old, connect + "raw 8006 0001 000161 00"},
		{"SUBSCRIBE without a filter", old, connect + "raw 8202 0001"},
		{"a # before the last level", oldAndNew, connect + "SUBSCRIBE ~/#/a"},
		{"a + inside a level", oldAndNew, connect + "SUBSCRIBE ~/a+"},
		{"an empty filter", oldAndNew, connect + "SUBSCRIBE -"},
		{"a subscription with QoS 3", oldAndNew, connect + "SUBSCRIBE ~/t q3"},
		{"Retain Handling 3", nil, connect + "SUBSCRIBE ~/t handling=3"},
		{"subscription identifier 0", nil, connect + "SUBSCRIBE ~/t sub-id=0"},
		{"No Local on a share", nil, connect + "SUBSCRIBE $share/g/~ no-local"},
		{"a share without a filter", nil, connect + "SUBSCRIBE $share/~"},
		{"a wildcard as a share name", nil, connect + "SUBSCRIBE $share/+/~"},
		{"a repeated property", nil, connect + "PUBLISH ~/t m q1 type=a type=b"},
		{"a misplaced property", nil, connect + "PUBLISH ~/t m q1 expiry=1"},
		{"a subscription identifier from a publisher", nil, connect + "PUBLISH ~/t m q1 sub-id=1"},
		{"a wildcard in a response topic", nil, connect + "PUBLISH ~/t m q1 reply=#"},
		{"invalid UTF-8 in a user property", nil, connect + "PUBLISH ~/t m q1 u:k=%ff"},
		{"AUTH without a method", nil, connect + "AUTH reason=0x19"},
	} {
		all = append(all, scenario{name: c.name + " is refused", versions: c.versions, steps: c.steps + " probe"})
	}
	return append(all,
		scenario{name: "Receive Maximum 0 is refused", steps: "a CONNECT receive-max=0"},
		scenario{name: "Maximum Packet Size 0 is refused", steps: "a CONNECT max-size=0"},
		scenario{name: "a wildcard in a will's topic is refused", versions: oldAndNew, steps: "a CONNECT will ~/# m"},
		scenario{name: "invalid UTF-8 in a client ID is refused", versions: oldAndNew, steps: "a CONNECT id=~%ff"},
	)
}
