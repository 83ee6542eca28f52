package dependents

import (
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/internal/engine"
)

func parseContainer(t *testing.T, text string) (c engine.Container) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &c); err != nil {
		t.Fatal(err)
	}
	return c
}

func inProject(name string) string {
	return "Config: {Labels: {com.docker.compose.oneoff: 'False', com.docker.compose.project: " + name + "}}"
}

func TestOnlyContainerWithAWayToTheDatabaseMayNeedIt(t *testing.T) {
	db := parseContainer(t, `
Id: abc
Name: /db
Config: {Labels: {com.docker.compose.project: shop, com.docker.compose.oneoff: "False"}}
HostConfig: {PortBindings: {80/tcp: [{HostPort: "5432"}]}}
NetworkSettings: {Networks: {back: {IPAddress: 10.0.0.9}}}
Mounts: [{Type: volume, Name: data}, {Type: bind, Source: /}, {Type: bind, Source: /dev/null}]
`)
	for text, want := range map[string]bool{
		"NetworkSettings: {Networks: {back: {}}}":         true,
		"NetworkSettings: {Networks: {bridge: {}}}":       false,
		"HostConfig: {PidMode: 'container:abc'}":          true,
		"HostConfig: {IpcMode: 'container:other'}":        false,
		"HostConfig: {NetworkMode: host}":                 true,
		"HostConfig: {ExtraHosts: ['host:host-gateway']}": true,
		inProject("shop"):                                 true,
		inProject("blog"):                                 false,
		"Config: {Env: ['URL=postgres://nas:5432/shop']}": true,
		"Config: {Env: ['PORT=54321']}":                   false,
		"Config: {Cmd: [--server, 10.0.0.9]}":             true,
		"Config: {Cmd: [--server, 10.0.0.99]}":            false,
		"Mounts: [{Type: volume, Name: data}]":            true,
		"Mounts: [{Type: volume, Name: logs}]":            false,
		"Mounts: [{Type: bind, Source: /}]":               true,
		"Mounts: [{Type: bind, Source: /dev/null}]":       false,
	} {
		if got := mayNeed(parseContainer(t, text), db); got != want {
			t.Errorf("%s: got %t, want %t", text, got, want)
		}
	}
}

func TestFinishedJobOrKilledContainerHasNotFailed(t *testing.T) {
	for text, want := range map[string]bool{
		"State: {ExitCode: 1}":                        true,
		"State: {ExitCode: 0}":                        false,
		"State: {ExitCode: 137}":                      false,
		"State: {ExitCode: 255}":                      false,
		"State: {Health: {Status: unhealthy}}":        true,
		"HostConfig: {PortBindings: {80/tcp: [{}]}}":  true,
		"HostConfig: {RestartPolicy: {Name: always}}": true,
	} {
		if got := hasFailed(parseContainer(t, text)); got != want {
			t.Errorf("%s: got %t, want %t", text, got, want)
		}
	}
}
