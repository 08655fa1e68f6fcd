# Warren. `make run` starts a three-node cluster here, `make test` runs the tests (docs/testing.md).
GO      ?= go
BIN     := $(CURDIR)/bin
TOOLS   := $(BIN)/tools
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
LDFLAGS := -s -w -X main.version=$(VERSION)
FUZZTIME ?= 10s
SCHEDULES ?= 200
CHECKS  ?= 100000
IMAGE   ?= warren
OFFSET  ?= 0
SUITES  ?= fast slow
CHAOS_FLAGS ?=

export CGO_ENABLED ?= 0
export PATH := $(TOOLS):$(PATH)

.PHONY: all build run test test-full chaos compat-record test-compose test-kubernetes kubernetes check lint generated race fuzz sim model compat compat-docs config-docs cli-docs compat-latest bench proof proto tools rootfs image release release-tools charts manifests deps clean

all: build

build: ## bin/warren and bin/warrenctl, static
	$(GO) build -trimpath -ldflags '$(LDFLAGS)' -o '$(BIN)/' ./cmd/warren ./cmd/warrenctl

rootfs: ## the files of the image, in bin/rootfs
	CGO_ENABLED=0 GOOS=linux $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o '$(BIN)/linux/warren' ./cmd/warren
	@./deploy/docker/rootfs '$(BIN)/linux/warren' '$(BIN)/rootfs'

image: rootfs ## the image $(IMAGE), without any registry
	sed -f deploy/docker/prebuilt.sed deploy/docker/Dockerfile | docker build -t $(IMAGE) -f - .

release: $(TOOLS)/cyclonedx-gomod ## archives, Debian packages, bills of materials and checksums, in bin/release
	./deploy/release '$(VERSION)' $(PLATFORMS)

run: build ## a three-node cluster on this machine, data in ./data; OFFSET is added to its ports
	@exec '$(BIN)/warren' dev --nodes 3 --data ./data --offset $(OFFSET)

test: ## the fast suites, which CI runs; installs their dependencies
	@./test/all fast

test-full: ## the fast and the slow suites, or a selection: make test-full SUITES="compose kubernetes"
	@./test/all $(SUITES)

chaos: build ## a 30-minute fault campaign on real processes; uses sudo when not run as root
	@./test/deps
	WARREN_BIN="$${WARREN_BIN:-$(BIN)/warren}" $(GO) run -exec $(CURDIR)/test/as-root ./test/chaos/cmd -duration 30m $(CHAOS_FLAGS)

test-compose: deps ## the compose file on a Docker engine, whose nodes are killed and cut off
	$(GO) test ./test/compose -count=1 -v -engine

test-kubernetes: deps kubernetes ## what docs/deploying.md says of Kubernetes, on a real one
	$(GO) test ./test/kubernetes -count=1 -v -cluster

kubernetes: $(BIN)/kubernetes/.made ## its programs, for the test

define from-conda-forge
@command -v micromamba >/dev/null || { echo 'Programs for tests come from conda-forge by micromamba, which is missing: https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html'; exit 1; }
micromamba create --quiet --yes --prefix $(@D) --file $<
@touch $@
endef

$(BIN)/kubernetes/.made: test/kubernetes/programs.yaml
	$(from-conda-forge)

check: lint generated race fuzz ## format, vet, staticcheck, generated files, race detector, fuzz

lint: ## gofmt, go vet (also for macOS and Windows), staticcheck, and the JavaScript and Python linters
	@./test/all lint

generated: proto compat-docs config-docs cli-docs
	$(GO) generate ./broker/wire/...
	@git diff --exit-code --stat -- proto broker/wire docs || { echo 'generated files differ from what is committed'; exit 1; }

race:
	CGO_ENABLED=1 $(GO) test -race ./...

fuzz: ## $(FUZZTIME) of each fuzz target
	@./test/fuzz $(FUZZTIME)

sim: ## more fault schedules: make sim SCHEDULES=5000
	$(GO) test ./test/sim -count=1 -timeout 0 -schedules=$(SCHEDULES) -campaigns=$$(($(SCHEDULES) / 2)) -elastics=$$(($(SCHEDULES) / 10))

model: ## random command sequences against the model of the queues: make model CHECKS=1000000
	$(GO) test ./broker/queue -count=1 -timeout 0 -run 'TestReplicasAgree' -rapid.checks=$(CHECKS)

compat: build deps
	$(GO) test ./test/compat/... -count=1

compat-record: ## record RabbitMQ's transcripts of the scenarios, which make test replays
	@./test/deps rabbitmq
	WARREN_COMPAT_ONLY=rabbitmq $(GO) test ./test/compat/scenarios -count=1 -timeout 15m -run '^TestScenarios$$' -record

compat-latest: deps $(BIN)/rabbitmq/.made ## all scenarios beside the newest RabbitMQ that conda-forge has; what differs is known
	$(GO) run ./test/compat/latest -prefix $(BIN)/rabbitmq

$(BIN)/rabbitmq/.made: test/compat/latest/rabbitmq.yaml
	$(from-conda-forge)

compat-docs: ## docs/compatibility.md and docs/protocol.md, from the table of scenarios and the specification
	@$(GO) run ./test/compat/matrix docs

pictures: build deps ## of the management page, for docs/
	$(GO) test ./test/page -count=1 -timeout 15m -pictures $(CURDIR)/docs/images

cli-docs: ## docs/cli.md, from the table of commands
	@$(GO) run ./cmd/warrenctl help --markdown >docs/cli.md

config-docs: ## docs/configuration.md, from the table of settings
	@$(GO) run ./cmd/warren config reference >docs/configuration.md

bench: build ## Warren beside RabbitMQ in one run
	@./test/bench/run

proof: build ## make proof P=<name>; without P: the list
	@$(GO) run ./test/proof $(P)

proto: tools
	@command -v protoc >/dev/null || ./test/deps
	protoc -I proto --go_out=. --go_opt=module=github.com/warrenmq/warren \
		--go-grpc_out=. --go-grpc_opt=module=github.com/warrenmq/warren proto/*.proto

tools: $(TOOLS)/.made

$(TOOLS)/.made: tools/go.mod tools/go.sum
	@mkdir -p $(TOOLS)
	cd tools && GOBIN=$(TOOLS) $(GO) install tool
	@touch $@

# Apart from the others, as their requirements would not go together.
release-tools: $(TOOLS)/cyclonedx-gomod $(TOOLS)/kube-score $(TOOLS)/kubectl-validate

$(TOOLS)/cyclonedx-gomod:
	GOBIN=$(TOOLS) $(GO) install -trimpath github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0

$(TOOLS)/kube-score:
	GOBIN=$(TOOLS) $(GO) install -trimpath github.com/zegl/kube-score/cmd/kube-score@v1.20.0

# Enforces network policies in test/kubernetes, which builds it.
$(TOOLS)/kube-network-policies:
	GOBIN=$@.d $(GO) install -trimpath sigs.k8s.io/kube-network-policies/cmd@v0.8.0
	mv $@.d/cmd $@ && rmdir $@.d

$(TOOLS)/kubectl-validate:
	GOBIN=$(TOOLS) $(GO) install -trimpath sigs.k8s.io/kubectl-validate@v0.0.4

charts: release-tools ## the Helm chart and the plain manifests, validated
	cd test/charts && $(GO) test -count=1 -vet=off .

manifests: ## deploy/kubernetes/warren.yaml, from the Helm chart, and the chart's copies of alerts and dashboard
	cd test/charts && $(GO) test -count=1 -vet=off -run 'TestPlainManifests|TestCopiesInTheChart' . -update

deps: ## the Debian and npm packages of all suites
	@./test/deps all

clean:
	rm -rf '$(BIN)' data
