package encrypted

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// vector is a value encrypted by RabbitMQ; see testdata/record.escript.
type vector struct {
	Key
	value, text string
}

func vectors(t testing.TB) (list []vector) {
	for _, file := range []string{"testdata/rabbitmq-3.10.tsv", "testdata/rabbitmq-4.2.tsv"} {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(b)) {
			v := vector{Key: Key{Passphrase: "open sesame"}}
			if _, err := fmt.Sscanf(line, "%s %s %d %s %q", &v.Cipher, &v.Hash, &v.Iterations, &v.value, &v.text); err != nil {
				t.Fatalf("%s: %q: %v", file, line, err)
			}
			list = append(list, v)
		}
	}
	return list
}

func TestDecryptsRabbitMQValues(t *testing.T) {
	untried := slices.Concat(Ciphers(), Hashes())
	for _, v := range vectors(t) {
		if got, err := v.Decrypt(Prefix + v.value); err != nil || got.Text != v.text {
			t.Errorf("%+v: got %q, %v", v, got.Text, err)
		}
		untried = slices.DeleteFunc(untried, func(name string) bool { return name == v.Cipher || name == v.Hash })
	}
	if len(untried) > 0 {
		t.Errorf("nothing of RabbitMQ's is recorded with %v", untried)
	}
}

func TestWrongKeyAndTruncatedValueAreRefused(t *testing.T) {
	for _, v := range vectors(t) {
		for n := range len(v.value) {
			if got, err := v.Decrypt(v.value[:n]); err == nil {
				t.Errorf("%+v, cut at %d: got %q", v, n, got.Text)
			}
		}
		v.Passphrase = "open barley"
		if got, err := v.Decrypt(v.value); !errors.Is(err, ErrWrongKey) {
			t.Errorf("%+v: got %q, %v; want %v", v, got.Text, err, ErrWrongKey)
		}
	}
}

func TestEncryptionRoundTrip(t *testing.T) {
	for given, want := range map[string]string{
		`Pa55-"w`: `<<"Pa55-\"w">>`, `"a\"ü€"`: `"a\"ü€"`, `""`: `""`, `<<"full block">>`: `<<"full block">>`, `<<"ü"/utf8>>`: `<<"ü">>`,
	} {
		for _, cipher := range Ciphers() {
			k := Key{"p", cipher, DefaultHash, 2}
			term, errParse := ParseTerm(given)
			value, errOnce := k.Encrypt(term)
			again, errAgain := k.Encrypt(term)
			got, err := k.Decrypt(value)
			if err = errors.Join(errParse, errOnce, errAgain, err); err != nil || got.Literal() != want || again == value {
				t.Errorf("%s with %s, as %s and %s: got %s, %v; want %s", given, cipher, value, again, got.Literal(), err, want)
			}
		}
	}
}

func TestUnclosedQuoteIsRejected(t *testing.T) {
	for _, given := range []string{`"a`, `<<"a"`, `<<"a>>`, `"a"b`, `"\xff"`} {
		if got, err := ParseTerm(given); err == nil {
			t.Errorf("ParseTerm(%s) = %s", given, got.Literal())
		}
	}
}

func FuzzDecrypt(f *testing.F) {
	for _, v := range vectors(f) {
		f.Add(v.value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		for _, cipher := range Ciphers() {
			_, err := Key{"open sesame", cipher, DefaultHash, DefaultIterations}.Decrypt(value)
			if err != nil && !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrWrongKey) {
				t.Fatalf("%q with %s: %v", value, cipher, err)
			}
		}
	})
}

// Random input almost never decrypts, so fuzzing Decrypt would rarely reach the term decoder. This fuzzes the decoder directly.
func FuzzTerm(f *testing.F) {
	for _, v := range vectors(f) {
		f.Add(Term{v.text, octets}.encode())
		f.Add(Term{v.text, characters}.encode())
	}
	f.Add([]byte{version, tagList, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, in []byte) {
		term, ok := decodeTerm(in)
		if !ok {
			return
		}
		if back, ok := decodeTerm(term.encode()); !ok || back.Text != term.Text {
			t.Fatalf("% x is %q, and came back as %q", in, term.Text, back.Text)
		}
		if _, ok := decodeTerm(append(slices.Clip(in), 0)); ok {
			t.Fatalf("% x was accepted with a trailing byte", in)
		}
	})
}
