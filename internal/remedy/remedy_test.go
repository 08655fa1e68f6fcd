package remedy

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/internal/errcode"
)

func TestAValueStaysOneArgumentAndNeverBecomesAFlag(t *testing.T) {
	for name, want := range map[string][]string{
		"a b":     {"resume_queue", "--vhost", "%s", "a b"},
		"--force": {"resume_queue", "--vhost", "%s", "--", "--force"},
	} {
		if got := Run("", "resume_queue --vhost %s -- %s", "%s", name).Args; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnErrorKeepsItsCommandsTextAndCode(t *testing.T) {
	want := []Command{{Args: []string{"revive"}, Node: "a", OtherCluster: true, If: Lasts}}
	err := errcode.NotFound.Wrap(fmt.Errorf("x: %w", With(io.EOF, Run(Lasts, "revive").On("a").OnOther(true))))
	if !reflect.DeepEqual(Of(err), want) || err.Error() != "x: EOF" || !errors.Is(err, io.EOF) || errcode.Of(err).Code != errcode.NotFound {
		t.Errorf("%v has %+v", err, Of(err))
	}
	if With(nil, want...) != nil || Of(nil) != nil || Of(With(io.EOF)) != nil {
		t.Error("an error or a command came from nowhere")
	}
}
