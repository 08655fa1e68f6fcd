//go:build system

package docs

import (
	"context"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/testtier"
	"github.com/warrenmq/warren/test/ports"
)

// The first code block of each guide is a pika program, and the second is the program's output.
func TestGuideExamples(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var replacements []string
	for i, node := range start(ctx, t).Nodes {
		_, port, err := net.SplitHostPort(node.AMQP)
		check(t, err)
		replacements = append(replacements, strconv.Itoa(5672+i), port)
	}
	if !testtier.Long { // the job in workers.md would time out if the machine stalled for 1.5 s
		replacements = append(replacements, `"x-consumer-timeout": 2000`, `"x-consumer-timeout": 600000`)
	}
	for _, guide := range []string{"clients", "retries", "streams", "workers"} {
		blocks := Blocks(read(t, root+"/docs/use/"+guide+".md"))
		program := strings.NewReplacer(replacements...).Replace(blocks[0].Text)
		out, err := exec.CommandContext(ctx, "/usr/bin/python3", "-c", program).CombinedOutput()
		if err != nil || string(out) != blocks[1].Text {
			t.Errorf("the example in %s.md: %v\n%s", guide, err, out)
		}
	}
}

func TestDisposableBrokerExample(t *testing.T) {
	bin := programs(t, t.TempDir())
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	offset, err := ports.Offset(usual...)
	check(t, err)
	script := Blocks(read(t, root+"/docs/use/testing-with-warren.md"))[1].Text
	run(ctx, t, t.TempDir(), bin, strings.Replace(script, "--offset 100", "--offset "+strconv.Itoa(offset), 1))
}
