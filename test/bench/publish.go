//go:build linux

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The pages with generated sections, relative to the repository's directory.
const (
	mainPage      = "docs/start/benchmarks.md"
	referencePage = "docs/reference/benchmark-results.md"
	readme        = "README.md"
)

// minSamples is the smallest number of samples per broker and workload that the documentation shows.
const minSamples = 3

// maxDisturbedPercent limits the disturbed samples of a published run. Steal time does not slow all brokers equally, so it shifts the
// ratios although they compare adjacent samples.
const maxDisturbedPercent = 10

// sections holds the Markdown of a page's generated sections, by name.
type sections map[string]string

// Publish writes one main run to the benchmark page, its charts, the reference page and the README. root is the repository's directory.
func Publish(root string, r *Report) error {
	r = r.withoutBefore()
	if err := r.checkDuration(DefaultDuration); err != nil {
		return err
	}
	brokers := []string{IDWarren, IDOneReplica, IDSevenNodes, IDRabbitMQ, IDClassic, IDFloor}
	for _, b := range r.Brokers { // NATS is optional
		brokers = append(brokers, b.ID)
	}
	if err := r.checkSamples(append(DefaultWorkloads(0), r.measured()...), brokers...); err != nil {
		return err
	}
	if _, disturbed := r.disturbances(); 100*disturbed > maxDisturbedPercent*len(r.Samples) {
		return fmt.Errorf("%d of %d samples remained disturbed, which is more than %d%%; measure on a quieter machine",
			disturbed, len(r.Samples), maxDisturbedPercent)
	}
	pages, images := r.pages()
	return write(root, pages, images)
}

// withoutBefore returns a copy of r without the baseline build given by the -before flag. The documentation shows only the current build.
func (r *Report) withoutBefore() *Report {
	current := *r
	current.Brokers = slices.DeleteFunc(slices.Clone(r.Brokers), func(b Broker) bool { return b.ID == IDBefore })
	current.Samples = slices.DeleteFunc(slices.Clone(r.Samples), func(s Result) bool { return s.Broker == IDBefore })
	return &current
}

func (r *Report) checkDuration(least time.Duration) error {
	if r.Duration < least {
		return fmt.Errorf("the run has samples of %v; publish a run with at least %v", r.Duration, least)
	}
	return nil
}

// checkSamples keeps failed samples, too few samples and partial tables out of the documentation.
func (r *Report) checkSamples(workloads []Workload, brokers ...string) error {
	for _, s := range r.Samples {
		if s.Error != "" {
			return fmt.Errorf("a sample of workload %s on %s (%s) failed: %s; publish a run without failures", s.Workload, s.Broker, s.Setup, s.Error)
		}
	}
	if r.Rounds < minSamples {
		return fmt.Errorf("the run has -rounds %d; publish a run with at least %d", r.Rounds, minSamples)
	}
	for _, w := range workloads {
		for _, broker := range brokers {
			if have, want := len(r.samplesOf(broker, w.key())), r.wanted(w, broker); have < want {
				return fmt.Errorf("the run has %d of %d samples of workload %s%s on %s (%s); publish a complete run",
					have, want, w.Name, clientSuffix(w.key()), broker, w.Setup)
			}
		}
	}
	return nil
}

// write replaces the given sections of the pages, and saves the images. It changes nothing if a page lacks a section.
func write(root string, pages map[string]sections, images map[string]string) error {
	files := map[string]string{}
	for page, content := range pages {
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		if files[page], err = fillSections(string(text), content); err != nil {
			return fmt.Errorf("publish to %s: %w", page, err)
		}
	}
	for name, svg := range images {
		files["docs/"+imagePath(name)] = svg
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(root, name), []byte(content), 0o644); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
	return nil
}

// imagePath returns the path of a chart, relative to the docs directory.
func imagePath(name string) string { return "images/bench-" + name + ".svg" }

// imageLink shows a chart on mainPage.
func imageLink(name, title string) string {
	return fmt.Sprintf("![%s](../%s)\n", title, imagePath(name))
}

// fillSections replaces the text between the two markers of each named section.
func fillSections(page string, generated sections) (string, error) {
	for name, content := range generated {
		begin, end := "<!-- begin generated: "+name+" -->", "<!-- end generated: "+name+" -->"
		before, rest, _ := strings.Cut(page, begin)
		_, after, found := strings.Cut(rest, end)
		if !found {
			return "", fmt.Errorf("section %s is missing; add the lines %s and %s", name, begin, end)
		}
		page = before + begin + "\n\n" + content + "\n" + end + after
	}
	return page, nil
}
