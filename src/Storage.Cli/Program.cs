using Storage.Cli.Commands;

using StartupProfile? profile = NativeCommand.IsRunning ? null : StartupProfile.Start(args);

// An async Main would be one more state machine to compile, before the profile can help.
return StorageCommand.RunAsync(args, profile).GetAwaiter().GetResult();
