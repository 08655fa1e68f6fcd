package definitions

import (
	"strings"
	"testing"
)

func TestASyntaxErrorPointsAtTheStartOfAMultibyteCharacter(t *testing.T) {
	if _, err := ToUTF8([]byte("{“a”: 1}")); err == nil || !strings.HasPrefix(err.Error(), "line 1, column 2:") {
		t.Errorf("got %v", err)
	}
}
