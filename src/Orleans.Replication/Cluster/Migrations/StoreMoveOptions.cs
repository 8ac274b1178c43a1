using Orleans.Runtime;

namespace Orleans.Configuration;

/// <summary>Options for a move from or to another store. Set the same on all silos.</summary>
public class StoreMoveOptions
{
    /// <summary>The pause between two comparisons. Each one reads all rows of both stores. Default: 5 minutes.</summary>
    public TimeSpan CompareInterval { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>Limits the rows that a pass handles in a second. 0 for no limit. Default: 0.</summary>
    public int MaxRowsPerSecond { get; set; }

    /// <summary>
    /// Whether the move waits while an active silo lacks this setting, because that silo may write to the other store. Set
    /// false only if such silos never use the provider. Default: true.
    /// </summary>
    public bool WaitForAllSilos { get; set; } = true;

    /// <exception cref="OrleansConfigurationException">An option is invalid.</exception>
    internal static TOptions Create<TOptions>(Action<TOptions>? configure)
        where TOptions : StoreMoveOptions, new()
    {
        var options = new TOptions();
        configure?.Invoke(options);
        if (options.CompareInterval <= TimeSpan.Zero)
            throw Invalid(nameof(CompareInterval), options.CompareInterval, "more than 0");
        if (options.MaxRowsPerSecond < 0)
            throw Invalid(nameof(MaxRowsPerSecond), options.MaxRowsPerSecond, "0 or more");
        return options is MoveInOptions { ServiceId: "" } ? throw Invalid(nameof(MoveInOptions.ServiceId), "empty", "an id, or null") : options;

        static OrleansConfigurationException Invalid(string name, object value, string advice) =>
            new($"{typeof(TOptions).Name}.{name} is {value}. Write {advice}.");
    }
}

/// <summary>Options for a move from another store.</summary>
public class MoveInOptions : StoreMoveOptions
{
    /// <summary>The service id with which the old provider has stored the data. Default: that of this silo.</summary>
    public string? ServiceId { get; set; }

    /// <summary>
    /// Any text that stands for the old store. If it changes, the move begins again, and reads through until that store is copied.
    /// Default: the address of the store. A reminder table has none. A <c>CreateMultiplexer</c> has none either, and needs a name.
    /// </summary>
    public string? StoreName { get; set; }
}
