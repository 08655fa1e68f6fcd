package selector

// Field refers to a value in Fields by index. The parser assigns an index to each identifier in an expression. The caller then supplies
// values only for those identifiers, and needs no map.
type Field struct{ Index int }

func (e Field) eval(s scope) value { return s.fields.values[e.Index] }

// Fields holds the values of one message. It can be reused for the next message, but not concurrently.
type Fields struct {
	values []value
	work   int
}

// NewFields returns n fields that are null.
func NewFields(n int) *Fields { return &Fields{values: make([]value, n)} }

// SetBool sets field i to a boolean.
func (f *Fields) SetBool(i int, b bool) { f.values[i] = boolean(b) }

// SetInteger sets field i to an integer.
func (f *Fields) SetInteger(i int, n int64) { f.values[i] = integer(n) }

// SetFloat sets field i to a float, or to null if x is not finite.
func (f *Fields) SetFloat(i int, x float64) { f.values[i] = float(x) }

// SetString sets field i to a string.
func (f *Fields) SetString(i int, s string) { f.values[i] = value{kind: kindString, text: s} }

// SetOpaque sets field i to an opaque value. The value is not null, but comparisons with it are never true.
func (f *Fields) SetOpaque(i int) { f.values[i] = value{kind: kindOpaque} }

// Matches reports whether e is true for the current fields, and then resets all fields to null. The second result is an upper bound on the
// steps spent in string operations. Other operations are not counted, because their cost depends only on the size of e.
func (f *Fields) Matches(e Expr) (ok bool, work int) {
	f.work = 0
	ok = e.eval(scope{fields: f}) == isTrue
	clear(f.values)
	return ok, f.work
}

func (s scope) spend(steps int) {
	if s.fields != nil {
		s.fields.work += steps
	}
}
