package ldap

import "github.com/warrenmq/warren/internal/erlang"

// These types represent the Erlang terms in a query.
type (
	atom  = erlang.Atom
	str   = erlang.String
	tuple = erlang.Tuple
	list  = erlang.List
)

// word returns the text of an atom or a string.
func word(t any) (string, bool) {
	switch t := t.(type) {
	case atom:
		return string(t), true
	case str:
		return string(t), true
	}
	return "", false
}
