package policy

import "testing"

// The expected values are the output of io:format("~tp", [X]) in Erlang.
func TestValuesAreFormattedAsErlangTerms(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Term("a"), `<<"a">>`},
		{Term(`a"b\c`), `<<"a\"b\\c">>`},
		{Term("é"), `<<"é"/utf8>>`},
		{Term("a\nb"), `<<97,10,98>>`},
		{Term(""), `<<>>`},
		{Term([]any{1.0, 0.5, true, nil}), `[1,0.5,true,null]`},
		{Term(map[string]any{"b": 2.0, "a": "x"}), `#{<<"a">> => <<"x">>,<<"b">> => 2}`},
		{Atom("max_length"), `max_length`},
		{Atom("max-length"), `'max-length'`},
		{Atom("Max"), `'Max'`},
		{Atom("it's"), `'it\'s'`},
		{Atom(""), `''`},
	} {
		if c.got != c.want {
			t.Errorf("got %s, want %s", c.got, c.want)
		}
	}
}
