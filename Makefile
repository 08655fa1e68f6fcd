# `make run` starts a local three-node cluster. `make test` runs the tests (see docs/internals/testing.md).
GO      ?= go
BIN     := $(CURDIR)/bin
TOOLS   := $(BIN)/tools
# The version number is in cmd/buildinfo, and VERSION overrides it. An exported archive has its commit there too.
VERSION ?=
COMMIT  ?= $(if $(wildcard .git),$(shell git rev-parse --short=8 HEAD 2>/dev/null)$(if $(shell git status --porcelain 2>/dev/null),-dirty))
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
# gRPC's trace pages, which Warren does not serve, execute templates. A template can call any method, so with those pages the linker
# keeps all unused methods. That makes the binary a tenth larger, and adds about 5 MB to a node's resident memory.
TAGS    := grpcnotrace
# PGO names a CPU profile for profile-guided optimization, or is "off". Compiling with a profile recompiles every package,
# so by default only images and releases use one, which is deploy/pgo/cpu.pprof.
PGO     ?=
# For releases. PLATFORMS is a list such as "linux/amd64 linux/arm64", and empty means all.
# REGISTRY is a host and a path, such as registry.example.org/owner. TAG is the Git tag.
PLATFORMS ?=
REGISTRY ?=
TAG     ?=
FUZZTIME ?= 10s
SCHEDULES ?= 200
CHECKS  ?= 100000
IMAGE   ?= warren
SHELL_IMAGE ?= warren:shell
OFFSET  ?= 0
SUITES  ?= fast slow
# For example, CHAOS_FLAGS='-nodes 5 -faults lasting'.
CHAOS_FLAGS ?=
BENCH_FLAGS ?=

export CGO_ENABLED ?= 0
export PATH := $(TOOLS):$(BIN)/nodejs/bin:$(PATH)

# With the same flags, the tests, the linters and mostly the binaries share compiled packages. Leaving out the debugger's
# information makes compiling faster, and does not affect stack traces or profiles. So does less frequent garbage
# collection, and -toolexec keeps that setting from the programs under test. A command's own -tags replaces these, so it must repeat them.
ifeq ($(origin USER_GOFLAGS),undefined)
export USER_GOFLAGS := $(shell $(GO) env GOFLAGS)
export GOFLAGS := $(USER_GOFLAGS) -tags=$(TAGS) -trimpath -gcflags=all=-dwarf=false '-toolexec=/usr/bin/env GOGC=400'
endif
release: export GOFLAGS := $(USER_GOFLAGS)

.PHONY: all build run run-standby test test-system test-full actionlint seaweedfs chaos compat-record lists-record stomp-record stream-record mqtt-record amqp10-record test-compose test-kubernetes kubernetes nodejs check lint generated race fuzz sim model compat compat-docs config-docs cli-docs compat-latest bench rabbitmq nats-server proof proto tools linux-binary rootfs rootfs-shell image image-shell release release-tools charts manifests deps clean

all: build

build: ## build the static binaries bin/warren and bin/warrenctl, and link RabbitMQ's tool names to warrenctl
	$(GO) build -trimpath -tags $(TAGS) $(if $(PGO),-pgo='$(PGO)') -ldflags '$(LDFLAGS)' -o '$(BIN)/' ./cmd/warren ./cmd/warrenctl
	@for tool in ctl admin -diagnostics -plugins -queues -streams -upgrade; do command -p ln -sf warrenctl '$(BIN)'/rabbitmq$$tool || exit; done

linux-binary:
	CGO_ENABLED=0 GOOS=linux $(GO) build -trimpath -tags $(TAGS) -pgo='$(or $(PGO),deploy/pgo/cpu.pprof)' -ldflags '$(LDFLAGS)' -o '$(BIN)/linux/warren' ./cmd/warren

rootfs: linux-binary ## lay out the container image's files in bin/rootfs
	@./deploy/docker/rootfs '$(BIN)/linux/warren' '$(BIN)/rootfs'

rootfs-shell: linux-binary ## lay out the files of the image with a shell in bin/rootfs-shell; needs Debian's busybox-static and bash-static
	@./deploy/docker/rootfs-shell '$(BIN)/linux/warren' '$(BIN)/rootfs-shell'

image: rootfs ## build the container image $(IMAGE) without pulling a base image
	sed -f deploy/docker/prebuilt.sed deploy/docker/Dockerfile | docker build -t $(IMAGE) -f - .

image-shell: rootfs-shell ## build the image with a shell, $(SHELL_IMAGE), which RabbitMQ's cluster operator can run
	sed -f deploy/docker/prebuilt.sed deploy/docker/Dockerfile.shell | docker build -t $(SHELL_IMAGE) -f - .

release: $(TOOLS)/cyclonedx-gomod ## build archives, Debian packages, bills of materials and checksums in bin/release
	./deploy/release '$(VERSION)' $(PLATFORMS)

.PHONY: release-deps release-check release-images release-upload helm
release-deps: ## install the Debian packages that release-images and release-upload need
	@./test/deps publish

release-check: ## fail unless TAG matches the version in cmd/buildinfo and in the Helm chart, and the documents call it released
	@./deploy/publish/check

release-images: ## after make release, add the multi-platform images, their GPL sources, the chart and the Compose files for REGISTRY; pushes nothing
	./deploy/publish/images

release-upload: release-check ## publish bin/release in REGISTRY and as the GitHub release of TAG; never replaces published content
	./deploy/publish/upload

.PHONY: pgo-profile
pgo-profile: build ## record deploy/pgo/cpu.pprof, the CPU profile that images and releases are compiled with
	./deploy/pgo/record '$(BIN)/warren' $(OFFSET)

run: build ## start a local three-node cluster with its data in ./data; OFFSET is added to every port
	@exec '$(BIN)/warren' dev --nodes 3 --data ./data --offset $(OFFSET)

run-standby: build ## like run, with a second cluster as the warm standby of the first
	@exec '$(BIN)/warren' dev --standby --data ./data --offset $(OFFSET)

# With the tags of the binaries, the tests reuse every package that make build has compiled.
test: ## run the unit tests, a simulated failover and a short test of a real cluster; needs only Go
	$(GO) test -tags $(TAGS) -vet=off -timeout 60m ./...

test-system: ## run the tests with real processes and clients, the simulations and the race detector; installs Debian packages
	@./test/all system

test-full: ## run everything, including the long suites, or a selection: make test-full SUITES="compose kubernetes"
	@./test/all $(SUITES)

chaos: ## run a 30-minute fault campaign on real processes; uses sudo when not run as root
	@./test/deps
	$(GO) build -trimpath -tags $(TAGS),clockfault -ldflags '$(LDFLAGS)' -o '$(BIN)/warren-clockfault' ./cmd/warren
	WARREN_BIN="$${WARREN_BIN:-$(BIN)/warren-clockfault}" $(GO) run -exec $(CURDIR)/test/as-root ./test/chaos/cmd -duration 30m $(CHAOS_FLAGS)

test-compose: deps helm ## test the images, the Compose file, Testcontainers and the publishing of a release on a Docker engine
	$(GO) test -tags $(TAGS),system,long ./test/compose -count=1 -v -timeout 60m -engine

test-kubernetes: deps kubernetes ## run the Kubernetes commands of docs/operate/deploying.md and the cluster operator's requirements on a real cluster; needs root
	$(GO) test -tags $(TAGS),system,long ./test/kubernetes -count=1 -v -timeout 60m -cluster

kubernetes: $(BIN)/kubernetes/.made ## install the Kubernetes programs that test-kubernetes needs

define from-conda-forge
@command -v micromamba >/dev/null || { echo 'micromamba not found. It installs test programs from conda-forge; see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html'; exit 1; }
micromamba create --quiet --yes --prefix $(@D) --file $<
@touch $@
endef

$(BIN)/kubernetes/.made: test/kubernetes/programs.yaml
	$(from-conda-forge)

nodejs: $(BIN)/nodejs/.made ## install Node.js from conda-forge in bin/nodejs; the tests do that if the machine has none, or an older one

$(BIN)/nodejs/.made: test/nodejs.yaml
	$(from-conda-forge)

helm: $(BIN)/helm/.made ## install Helm, which test-compose needs

$(BIN)/helm/.made: test/compose/helm.yaml
	$(from-conda-forge)

seaweedfs: $(BIN)/seaweedfs/.made ## install SeaweedFS, the object store of the tests, from conda-forge in bin/seaweedfs

$(BIN)/seaweedfs/.made: test/internal/seaweed/seaweedfs.yaml
	$(from-conda-forge)

actionlint: $(BIN)/actionlint/.made

$(BIN)/actionlint/.made: test/lint/actionlint.yaml
	$(from-conda-forge)

check: lint race fuzz ## run the linters, the race detector and the fuzz targets

lint: ## run the linters for Go, JavaScript, Python and the workflows, and check the generated files
	@./test/all lint

generated: ## generate code and documents, and fail if that changed a file
	@sums=$$(find proto internal/nodepb broker/wire docs -type f -exec sha256sum {} +) && \
		$(MAKE) -s proto compat-docs config-docs cli-docs && $(GO) generate ./broker/wire/... && \
		{ echo "$$sums" | sha256sum --check --quiet || { echo 'the generated files listed above were out of date; review and commit them'; exit 1; }; }

race:
	CGO_ENABLED=1 $(GO) test -race ./...

fuzz: ## run each fuzz target for $(FUZZTIME)
	@./test/fuzz $(FUZZTIME)

sim: ## simulate more fault schedules: make sim SCHEDULES=5000
	$(GO) test -tags $(TAGS),system ./test/sim -count=1 -timeout 0 -schedules=$(SCHEDULES) -campaigns=$$(($(SCHEDULES) / 2)) -protocol-campaigns=$$(($(SCHEDULES) / 4)) -feature-campaigns=$$(($(SCHEDULES) / 4)) -seam-campaigns=$(SCHEDULES) -lasting-campaigns=$$(($(SCHEDULES) / 2)) -revert-campaigns=$(SCHEDULES) -round-trips=$(SCHEDULES) -elastics=$$(($(SCHEDULES) / 10))

model: ## check random command sequences against the queue model: make model CHECKS=1000000
	$(GO) test ./broker/queue -count=1 -timeout 0 -run 'TestReplicasAgree' -rapid.checks=$(CHECKS)

compat: build deps
	$(GO) test -tags $(TAGS),system ./test/compat/... -count=1

compat-record: ## record RabbitMQ's transcripts of the compatibility scenarios, which make test-system compares against
	@./test/deps rabbitmq
	WARREN_COMPAT_ONLY=rabbitmq $(GO) test -tags $(TAGS),system ./test/compat/scenarios -count=1 -timeout 15m -run '^TestScenarios$$' -record

lists-record: $(BIN)/rabbitmq/.made ## record RabbitMQ's commands, feature flags and metric names, which make test compares against
	$(GO) test -tags $(TAGS) ./test/compat/lists -count=1 -timeout 30m -run '^TestRecord$$' -record '$(BIN)/rabbitmq'

stomp-record: $(BIN)/rabbitmq/.made ## record RabbitMQ's transcripts of the STOMP scenarios, which make test-system compares against
	$(GO) test -tags $(TAGS),system ./test/compat/stomp -count=1 -record '$(BIN)/rabbitmq'

stream-record: $(BIN)/rabbitmq/.made ## record RabbitMQ's transcripts of the stream protocol scenarios, which make test-system compares against
	$(GO) test -tags $(TAGS),system ./test/compat/stream -count=1 -record '$(BIN)/rabbitmq'

mqtt-record: $(BIN)/rabbitmq/.made ## record RabbitMQ's and Mosquitto's transcripts of the MQTT scenarios, which make test-system compares against
	@./test/deps mosquitto
	$(GO) test -tags $(TAGS),system ./test/compat/mqtt -count=1 -record '$(BIN)/rabbitmq'

amqp10-record: $(BIN)/rabbitmq/.made ## record RabbitMQ's transcripts of the AMQP 1.0 scenarios, which the amqp10 suite compares against
	@./test/deps amqp10
	cd test/amqp10 && $(GO) test -mod=mod -count=1 . -record '$(BIN)/rabbitmq'

compat-latest: deps $(BIN)/rabbitmq/.made ## compare all scenarios with the newest RabbitMQ on conda-forge, allowing the known differences
	$(GO) run ./test/compat/latest -prefix $(BIN)/rabbitmq

$(BIN)/rabbitmq/.made: test/compat/latest/rabbitmq.yaml
	$(from-conda-forge)

compat-docs: ## generate docs/internals/compatibility.md and docs/protocols/amqp091.md
	@$(GO) run ./test/compat/matrix docs

pictures: build deps ## take screenshots of the management UI in bin/pictures, and update those in docs/images
	rm -rf '$(BIN)/pictures' && mkdir '$(BIN)/pictures'
	WARREN_BIN='$(BIN)/warren' $(GO) test -tags $(TAGS),system,long ./test/page -count=1 -timeout 30m -pictures '$(BIN)/pictures'
	cd docs/images && for name in *.png; do cp '$(BIN)'/pictures/$$name . || exit; done

cli-docs: ## generate docs/reference/cli.md
	@$(GO) run ./cmd/warrenctl help --markdown >docs/reference/cli.md

config-docs: ## generate docs/reference/configuration.md
	@$(GO) run ./cmd/warren config reference >docs/reference/configuration.md

.PHONY: metrics-docs
metrics-docs: ## generate docs/reference/metrics.md from the scrapes of a temporary cluster
	@$(GO) test -tags $(TAGS),system ./test/docs -count=1 -run TestMetricReferenceIsCurrent -write-metrics

bench: build ## compare Warren with RabbitMQ and NATS, installing both; BENCH_FLAGS takes -curves, -publish and more (see -help)
	@./test/bench/run $(BENCH_FLAGS)

rabbitmq: $(BIN)/rabbitmq/.made ## install RabbitMQ from conda-forge in bin/rabbitmq

nats-server: $(TOOLS)/nats-server ## build the NATS server in bin/tools

$(TOOLS)/nats-server:
	GOBIN=$(TOOLS) $(GO) install -trimpath github.com/nats-io/nats-server/v2@v2.15.4

proof: build ## run one long end-to-end test: make proof P=<name>; without P, list them; fault campaigns use sudo
	@WARREN_BIN="$${WARREN_BIN:-$(BIN)/warren}" $(GO) run $(if $(filter failover restart,$(P)),-exec $(CURDIR)/test/as-root) ./test/proof $(P)

proto: tools
	@command -v protoc >/dev/null || ./test/deps linters
	protoc -I proto --go_out=. --go_opt=module=github.com/warrenmq/warren \
		--go-grpc_out=. --go-grpc_opt=module=github.com/warrenmq/warren proto/*.proto

tools: $(TOOLS)/.made

$(TOOLS)/.made: test/tools/go.mod test/tools/go.sum
	@mkdir -p $(TOOLS)
	cd test/tools && GOBIN=$(TOOLS) $(GO) install tool
	@touch $@

# These tools are not in test/tools/go.mod, because their dependencies conflict.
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

charts: release-tools ## validate the Helm chart and the Kubernetes manifests
	cd test/charts && $(GO) test -count=1 -vet=off .

manifests: ## generate deploy/kubernetes/warren.yaml, and copy the alert rules and the dashboard into the chart
	cd test/charts && $(GO) test -count=1 -vet=off -run 'TestPlainManifests|TestChartCopiesAreCurrent' . -update

deps: ## install the Debian and npm packages of all suites
	@./test/deps all

clean:
	rm -rf '$(BIN)' data
