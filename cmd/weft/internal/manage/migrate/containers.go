package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
)

// labelPrefix begins the labels that Compose sets.
const labelPrefix = "com.docker.compose."

// container is the output of docker container inspect.
type container struct {
	ID, Name, Image           string
	Created                   time.Time
	HostsPath, ResolvConfPath string
	State                     struct {
		Status        string
		Running       bool // also while it is paused or restarting
		Pid, ExitCode int
		Health        struct {
			Status        string
			FailingStreak int
		}
	}
	Config struct {
		Image, User string
		Cmd, Env    []string
		Labels      map[string]string
	}
	HostConfig struct {
		ExtraHosts, DNS []string
		NetworkMode     string
		PortBindings    map[string][]struct{ HostIP, HostPort string }
	}
	Mounts          []mount
	NetworkSettings struct {
		Networks map[string]struct {
			Aliases                      []string
			Gateway, IPv6Gateway         string
			EndpointID                   string
			IPAddress, GlobalIPv6Address string
		}
		Ports map[string][]struct{ HostIP, HostPort string }
	}
}

type mount struct{ Type, Name, Source, Destination string }

// image is the output of docker image inspect.
type image struct {
	ID              string
	ContainerConfig any
	Config          struct {
		Env     []string
		Volumes map[string]any
	}
}

func (c container) name() string            { return strings.TrimPrefix(c.Name, "/") }
func (c container) label(key string) string { return c.Config.Labels[labelPrefix+key] }
func (c container) service() string         { return c.label("service") }

// replica identifies a container of a project, also after it was recreated.
func (c container) replica() string { return c.service() + "-" + c.label("container-number") }

func (c container) attachedTo(network string) bool {
	_, attached := c.NetworkSettings.Networks[network]
	return attached
}

// owns reports whether Compose recreates a container with the project. It leaves orphans and those of compose run.
func (c config) owns(k container) bool {
	_, defined := c.Services[k.service()]
	return defined && k.label("project") == c.Name && k.label("oneoff") != "True"
}

// inspect returns objects of the engine. It leaves out those that do not exist.
func inspect[T any](ctx context.Context, docker steps.Program, kind string, names ...string) (list []T, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	out, err := docker.Output(ctx, append([]string{kind, "inspect"}, names...)...)
	if err != nil && !strings.Contains(err.Error(), "No such") {
		return nil, err
	}
	if err := json.Unmarshal(out, &list); err != nil {
		return nil, fmt.Errorf("read the output of docker %s inspect: %w", kind, err)
	}
	return list, nil
}

func listContainers(ctx context.Context, docker steps.Program) ([]container, error) {
	ids, err := docker.Output(ctx, "ps", "-aq")
	if err != nil {
		return nil, err
	}
	list, err := inspect[container](ctx, docker, "container", strings.Fields(string(ids))...)
	slices.SortFunc(list, func(a, b container) int { return strings.Compare(a.Name, b.Name) })
	return list, err
}
