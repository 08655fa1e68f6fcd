package advanced

import (
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/internal/erlang"
)

// backend converts Module and {Authentication, Authorization}.
func backend(n node) {
	pair, _ := n.value.(erlang.Tuple)
	if len(pair) != 2 {
		n.item()
		return
	}
	authorization := pair[1]
	if all, isList := authorization.(erlang.List); isList {
		if len(all) != 1 {
			n.fail("a login can have only one authorization backend")
			return
		}
		authorization = all[0]
	}
	n.below("authn", pair[0]).item()
	n.below("authz", authorization).item()
}

// nameList converts a list of names to lines such as "loopback_users.guest = true".
func nameList(n node) {
	if n.isEmpty() {
		n.as(n.key + ".none").emit("false")
	}
	n.eachItem(func(item node) {
		if name, ok := item.itemText(); ok {
			item.renamed(escaped(name)).emit("true")
		}
	})
}

func permissions(n node) {
	list, _ := n.value.(erlang.List)
	if len(list) != 3 {
		n.expected("a list of three patterns")
		return
	}
	for i, kind := range []string{"configure", "write", "read"} {
		n.below(kind, list[i]).scalar()
	}
}

// stompUser converts [{login, Name}, {passcode, Password}]. What is missing does not default to guest.
func stompUser(n node) {
	user, password := n.with(erlang.String("")), n.with(erlang.String(""))
	if n.value != erlang.Atom("undefined") {
		n.eachOption(func(o node) {
			switch o.word {
			case "login":
				user = o
			case "passcode":
				password = o
			default:
				o.flatten()
			}
		})
	}
	user.as("stomp.default_user").scalar()
	password.as("stomp.default_pass").scalar()
}

// ldapLogin converts as_user, anon and {DN, Password}.
func ldapLogin(n node) {
	pair, _ := n.value.(erlang.Tuple)
	if len(pair) != 2 || pair[0] == erlang.Atom("encrypted") {
		_, isAtom := n.value.(erlang.Atom)
		n.secret = !isAtom // it may be a misplaced password
		n.scalar()
		return
	}
	n.below("user_dn", pair[0]).scalar()
	n.below("password", pair[1]).scalar()
}

// passphrase converts a passphrase, or {file, Path} for the first line of a file.
func passphrase(n node) {
	tag, value, _ := erlang.Pair(n.value)
	file, isPath := erlang.Characters(value)
	switch {
	case n.value == erlang.Atom("prompt"):
		n.fail(`Warren does not prompt for a passphrase, but reads it from {file, "/path"}`)
	case tag == "file" && isPath:
		text, err := n.t.Read(file)
		if err != nil {
			n.fail(err.Error())
			return
		}
		line, _, _ := strings.Cut(conf.ValueInFile(n.key, text), "\n")
		n.emit(strings.TrimSuffix(line, "\r"))
	default:
		n.scalar()
	}
}
