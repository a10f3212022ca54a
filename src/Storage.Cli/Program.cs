using Storage.Cli.Commands;
using Storage.Invariants;

// Daemons put their own sink in its place, which also writes their log and their flight record.
Invariant.Sink = static failure =>
{
    Console.Error.WriteLine($"storage: a bug ends this command: {failure}");
    Environment.Exit(Storage.Hosting.DaemonHost.ExitFailed);
};

using StartupProfile? profile = NativeCommand.IsRunning ? null : StartupProfile.Start(args);

// An async Main would be one more state machine to compile, before the profile can help.
return StorageCommand.RunAsync(args, profile).GetAwaiter().GetResult();
