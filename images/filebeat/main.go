// This is Filebeat with only the inputs that read log files.
package main

import (
	"os"

	"github.com/elastic/beats/v7/filebeat/cmd"
	"github.com/elastic/beats/v7/filebeat/input/filestream"
	"github.com/elastic/beats/v7/filebeat/input/logv2"
	input "github.com/elastic/beats/v7/filebeat/input/v2"
	"github.com/elastic/beats/v7/libbeat/beat"
	"github.com/elastic/beats/v7/libbeat/statestore"
	"github.com/elastic/elastic-agent-libs/logp"
)

func inputs(_ beat.Info, log *logp.Logger, states statestore.States) []input.Plugin {
	return []input.Plugin{filestream.Plugin(log, states), logv2.LogPluginV2(log), logv2.ContainerPluginV2(log)}
}

func main() {
	if cmd.Filebeat(inputs, cmd.FilebeatSettings("")).Execute() != nil {
		os.Exit(1)
	}
}
