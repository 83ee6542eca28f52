// Package remedy words the advice to start or restart containers, and to change a network. It also adapts advice to
// the way in which weft is installed, and finds the commands in it.
//
// Docker's own commands are not safe for every container. A swarm replaces a task that stops, so docker restart and
// docker start leave two containers for one replica. A container with --rm is deleted if its start fails.
//
// Upstream: seen on Docker 29.6.
package remedy
