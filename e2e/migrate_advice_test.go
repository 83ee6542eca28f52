//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// advisedProject has a published port, and a job for cron.
var advisedProject = fmt.Sprintf(`services:
  db: {image: %[1]q, hostname: "${HOST_NAME:-test}"}
  app: {image: %[1]q, depends_on: [db], ports: ["8080:80"]}
  backup: {image: %[1]q, entrypoint: [/bin/ip, link], command: [show], profiles: [tools], depends_on: [db]}
`, harness.Image)

// oddArguments select a project in every way, with names that need quotes.
const oddArguments = ` -f "Ann's shop.yaml" --env-file 'prod $1.env' -p shop `

// advisee is a user who pastes the commands of weft's messages into a shell, and agrees to every question.
type advisee struct {
	composeProject
	t *testing.T
}

// newAdvisee makes the project shop, in a directory whose name needs quotes.
func newAdvisee(t *testing.T, e *harness.Engine) advisee {
	t.Helper()
	u := advisee{composeProjectOn(t, e, "it's "+filepath.Base(t.Name())), t}
	u.write(t, ".env", "COMPOSE_PROJECT_NAME=shop\n")
	u.write(t, "compose.yaml", advisedProject)
	t.Cleanup(func() { u.shell(`docker ps -aq | xargs -r docker rm -f; docker network prune -f; rm -r "$PWD"`) })
	return u
}

// shell returns the output of a command line, and whether it has succeeded.
func (u advisee) shell(line string) (string, bool) {
	const setup = `unset SUDO_USER
weft() { if [ "$1" = migrate ]; then "$0" "$@" --yes; else "$0" "$@"; fi; }
compose() { if docker compose version >/dev/null 2>&1; then docker compose "$@"; else docker-compose "$@"; fi; }
`
	out, err := u.try("sh", "-c", setup+line, harness.Suite.Weft)
	return out, err == nil
}

func (u advisee) types(line string) string {
	u.t.Helper()
	out, ok := u.shell(line)
	if !ok {
		u.t.Fatalf("%s failed:\n%s", line, out)
	}
	return out
}

func (u advisee) isRefused(line string) string {
	u.t.Helper()
	out, ok := u.shell(line)
	if ok {
		u.t.Fatalf("%s succeeded:\n%s", line, out)
	}
	return out
}

// advice returns what follows a pattern in a message, up to a semicolon or the end of the line.
func (u advisee) advice(message, pattern string) string {
	u.t.Helper()
	match := regexp.MustCompile(pattern + ` +([^;\n]+)`).FindStringSubmatch(message)
	if match == nil {
		u.t.Fatalf("no %q in:\n%s", pattern, message)
	}
	u.t.Log(match[1])
	return match[1]
}

func (u advisee) follows(message, pattern string) string {
	u.t.Helper()
	return u.types(u.advice(message, pattern))
}

// startsOddProject starts the project with oddArguments.
func (u advisee) startsOddProject() {
	u.t.Helper()
	u.write(u.t, "prod $1.env", "HOST_NAME=prod\n")
	u.types(`rm .env && mv compose.yaml "Ann's shop.yaml" && compose` + oddArguments + "up -d")
}

// worksOn checks the driver of the project's network, its port, and that app finds db.
func (u advisee) worksOn(driver string) {
	u.t.Helper()
	if got := u.e.Must(u.t, "network", "inspect", "-f", "{{.Driver}}", "shop_default"); got != driver {
		u.t.Fatalf("driver %s, want %s", got, driver)
	}
	u.e.Sees(u.t, u.e.LAN.Client, harness.Host4+":8080", harness.Client4)
	u.types("weft explain app db:80")
}

// runAdviceCases runs cases one after the other on one engine.
func runAdviceCases(t *testing.T, cases []adviceCase) {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) { c.run(newAdvisee(t, e)) })
	}
}

type adviceCase struct {
	name string
	run  func(advisee)
}

func TestMigrateAdviceLeadsOn(t *testing.T) {
	harness.OnlyNightly(t, "the rarer advice of weft migrate")
	t.Parallel()
	runAdviceCases(t, []adviceCase{
		{"arguments", followOmittedArguments},
		{"containers", followContainerRefusals},
		{"subnet", moveKeepsSubnetOfOutsider},
		{"stopped", followStoppedProject},
		{"again", followSecondMove},
		{"variables", followVariables},
		{"environment", followDroppedEnvironment},
		{"inplace", followInPlace},
		{"listed", undoEditedListedOverride},
		{"macvlan", followIgnoredPorts},
		{"names", followLostNames},
		{"pasted", rollBackPastedLines},
		{"sudo", followSudo},
		{"removed", followRemovedPlugin}, // It must be the last.
	})
}

func followOmittedArguments(u advisee) {
	u.startsOddProject()
	u.follows(u.isRefused(`weft migrate -f "Ann's shop.yaml"`), "with -p, as in:")
	u.worksOn(harness.Driver)
	u.follows(u.isRefused(`mkdir copy && cp Ann* copy && cd copy && weft migrate --undo -p shop -f "Ann's shop.yaml"`), "was started in .*type:")
	u.worksOn("bridge")
	out := u.follows(u.isRefused(`weft migrate -p shop -f "Ann's shop.yaml"`), "with --env-file .*type:")
	u.follows(out, "Next:")
	u.types("compose --env-file prod* -p shop " + u.advice(out, "give Compose these files:") + " up -d")
	u.worksOn(harness.Driver)
	u.follows(out, "To go back:")
	u.write(u.t, "more.yaml", "services: {db: {labels: [more]}}\n")
	u.types("compose" + oddArguments + "-f more.yaml up -d")
	u.follows(u.isRefused("weft migrate"+oddArguments), "with -f:")
	u.worksOn(harness.Driver)
}

func followContainerRefusals(u advisee) {
	const migrate = "weft migrate" + oddArguments
	u.startsOddProject()
	u.types("docker pause $(docker ps -aqf name=db)")
	u.follows(u.isRefused(migrate), "is paused; type:")
	u.types(migrate)
	u.worksOn(harness.Driver)
}

func followStoppedProject(u advisee) {
	u.startsOddProject()
	out := u.types("compose" + oddArguments + "down && weft migrate" + oddArguments)
	u.follows(out, "Next:")
	u.worksOn(harness.Driver)
	u.types("docker stop $(docker ps -q)")
	out = u.follows(out, "To go back:")
	u.follows(out, "If they should run, type:")
	u.follows(out, "Next:")
	u.worksOn("bridge")
}

func followSecondMove(u advisee) {
	u.startsOddProject()
	u.types("weft migrate" + oddArguments)
	u.types(`sed -i 's/db: {/&networks: [default, back], /; $a networks: {back: {}}' "Ann's shop.yaml"`)
	u.types("compose" + oddArguments + "-f *.weft.yaml up -d")
	u.follows(u.types("weft migrate"+oddArguments), "To move it, type:")
	u.types("docker network inspect -f {{.Driver}} shop_back | grep weft")
	u.follows(u.types("weft migrate --egress engine"+oddArguments), "To apply it, type:")
	u.types("docker ps | grep 8080")
}

func followVariables(u advisee) {
	const sudo = `sudo() { export "${1#--preserve-env=}=prod"; shift; "$@"; }; ` // A test host may lack the real one.
	u.write(u.t, "my shop.yaml", advisedProject+"networks: {default: {labels: [stage=$HOST_NAME]}}\n")
	const list = "export COMPOSE_FILE='my shop.yaml'; "
	u.types(list + "export HOST_NAME=prod; compose up -d")
	out := u.types(list + sudo + u.advice(u.isRefused(list+"weft migrate"), "pass them on:"))
	u.types(u.advice(out, "run Compose after:") + "; export HOST_NAME=prod; compose up -d")
	u.worksOn(harness.Driver)
}

// sudoWithoutCompose stands for a sudo under which HOST_NAME is unset and, once the directory root exists, no Compose runs.
const sudoWithoutCompose = `export HOST_NAME=prod
sudo() (
	if [ "$1" = -E ]; then
		shift
	else
		unset HOST_NAME
		[ ! -d root ] || export DOCKER_CONFIG="$PWD/root" PATH="$PWD/root/cli-plugins:$PATH"
	fi
	"$@"
)
`

func followDroppedEnvironment(u advisee) {
	u.types("sed -i 's/:-test/:?missing/' compose.yaml")
	u.types(sudoWithoutCompose + "compose up -d")
	for _, c := range []struct{ change, advice string }{
		{"true", "if sudo dropped a variable, use sudo -E"},
		{"mkdir -p root/cli-plugins && ln -s /bin/false root/cli-plugins/docker-compose", "use sudo -E if only your user has it"},
	} {
		u.types(c.change)
		u.reads(u.isRefused(sudoWithoutCompose+"sudo weft migrate"), c.advice)
		u.types(sudoWithoutCompose + "sudo -E weft migrate")
		u.worksOn(harness.Driver)
		u.types(sudoWithoutCompose + "sudo -E weft migrate --undo")
	}
}

func followInPlace(u advisee) {
	u.startsOddProject()
	u.follows(u.types("weft migrate --dry-run"+oddArguments), "into your own file instead:")
	u.types("compose" + oddArguments + "run --rm backup")
	u.worksOn(harness.Driver)
	u.follows(u.isRefused(`weft uninstall --all --bin-dir "$PWD"`), "to move them back, type:")
	u.worksOn("bridge")

	u.types("weft migrate" + oddArguments + `&& echo "services: {db: {stop_signal: SIGKILL}}" >>"Ann's shop.weft.yaml"`)
	u.follows(u.isRefused("weft migrate --in-place"+oddArguments+"-f *.weft.yaml"), "was edited.*type:")
	u.worksOn(harness.Driver)
	u.follows(u.types("weft migrate --egress engine"+oddArguments+"-f *.weft.yaml"), "To apply it, type:")
	u.types("docker ps | grep 8080")
}

func undoEditedListedOverride(u advisee) {
	u.write(u.t, "compose.override.yaml", "services: {db: {labels: [own]}}\n")
	u.types(`weft migrate && echo 'services: {db: {ports: ["5432:80"]}}' >>compose.weft.yaml && compose up -d`)
	for _, c := range []struct{ flags, driver string }{{"--undo", "bridge"}, {"", harness.Driver}} {
		u.types("weft migrate " + c.flags + " && compose up -d")
		u.worksOn(c.driver)
		u.e.Sees(u.t, u.e.LAN.Client, harness.Host4+":5432", harness.Client4)
	}
}

func followIgnoredPorts(u advisee) {
	u.e.Net(u.t, "ip", "link", "add", "iot0", "up", "type", "veth", "peer", "name", "iot1")
	u.e.Net(u.t, "ip", "link", "set", "iot1", "up")
	const network = "networks: {default: {driver: macvlan, driver_opts: {parent: iot0}, ipam: {config: [{subnet: 192.168.20.0/24}]}}}\n"
	u.write(u.t, "compose.yaml", advisedProject+network)
	u.startsOddProject()
	out := u.isRefused("weft migrate" + oddArguments)
	u.types(`sed -i 's/, ports: [^}]*//' Ann*`)
	u.follows(out, "remove them, and first type:")
	u.types("weft migrate --dry-run" + oddArguments)
}

func followSudo(u advisee) {
	// The user can use Docker, but not read its data directory.
	const user = `setpriv --reuid=65534 "$0" `
	u.types(`weft migrate && compose up -d && socket=${DOCKER_HOST#unix://} && chmod 666 "$socket" && chmod a+x "${socket%/*}" "${socket%/*/*}"`)
	u.follows(u.isRefused(user+"migrate --undo --yes"), "needs root.*type: sudo")
	u.worksOn("bridge")
}
