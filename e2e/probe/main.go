//go:build e2e

// Command probe runs inside the containers, hosts and clients of the end-to-end tests. It can act as a server that
// answers with the client's address, a dialer that prints the result in one word, a router that sends advertisements,
// a web server and client, a printer of interface facts, and the first process of a machine.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "probe:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) error {
	if len(args) == 0 {
		return errors.New("usage: probe init|boot-id|apart|serve|dial|stream|silence|flow|send|rounds|calls|carry|ping|beat|hear|shout|ask|knock|forge|" +
			"sniff|advertise|facts|free|site|get|mdns|upnp|emit|overhear|graceful|requests|same-port|sweep|scatter")
	}
	switch cmd, args := args[0], args[1:]; cmd {
	case "init":
		return runInit(args, out)
	case "boot-id":
		return shareBootID(args)
	case "apart":
		return runApart(args)
	case "serve":
		return serve(args)
	case "graceful":
		return graceful(args)
	case "requests":
		return requests(args, out)
	case "same-port":
		return samePort(args)
	case "dial":
		return dial(args, out)
	case "stream":
		return stream(args, out)
	case "silence":
		return silence(args, out)
	case "flow":
		return flow(args, out)
	case "send":
		return send(args, out)
	case "rounds":
		return rounds(args, out)
	case "calls":
		return calls(args, out)
	case "advertise":
		return advertise(args)
	case "carry":
		return carry(args)
	case "ping":
		return ping(args, out)
	case "beat":
		return beat(args, out)
	case "hear":
		return hear(args, out)
	case "shout":
		return shout(args)
	case "ask":
		return ask(args, out)
	case "sweep":
		return sweep(args, out)
	case "scatter":
		return scatter(args, out)
	case "knock":
		return knock(args, out)
	case "forge":
		return forge(args)
	case "sniff":
		return sniff(args, out)
	case "free":
		return free(args, out)
	case "site":
		return site(args)
	case "get":
		return get(args, out)
	case "mdns":
		return mdns(args, out)
	case "upnp":
		return upnp(args)
	case "emit":
		return emit(args)
	case "overhear":
		return overhear(args, out)
	case "facts":
		f, err := facts()
		if err != nil {
			return err
		}
		return json.NewEncoder(out).Encode(f)
	default:
		return fmt.Errorf("unknown command %q", strings.Join(append([]string{cmd}, args...), " "))
	}
}
