package nodequery

import (
	"reflect"
	"testing"
)

// A reused gob encoder defines the type of an interface value only the first time, so the receiver could not decode the second message.
func TestMessagesContainNoInterface(t *testing.T) {
	seen := make(map[reflect.Type]bool)
	var check func(path string, x reflect.Type)
	check = func(path string, x reflect.Type) {
		if seen[x] {
			return
		}
		seen[x] = true
		switch x.Kind() {
		case reflect.Interface:
			t.Errorf("%s is an interface", path)
		case reflect.Map:
			check(path, x.Key())
			check(path, x.Elem())
		case reflect.Pointer, reflect.Slice, reflect.Array:
			check(path, x.Elem())
		case reflect.Struct:
			for f := range x.Fields() {
				if f.IsExported() {
					check(path+"."+f.Name, f.Type)
				}
			}
		}
	}
	check("Request", reflect.TypeFor[wireRequest]())
	check("Response", reflect.TypeFor[Response]())
}
