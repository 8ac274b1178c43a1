using Orleans.Replication.Model;

namespace Orleans.Configuration;

/// <summary>What an operator may do with <c>orleans-replication</c>. Each role includes those before it.</summary>
public enum OperatorRole
{
    /// <summary>May see the state of the cluster, but no stored value and no grain's key.</summary>
    Monitor,

    /// <summary>May also read all data, export it, and take backups.</summary>
    Reader,

    /// <summary>May do everything.</summary>
    Administrator,
}

/// <summary>An entry of <see cref="RaftReplicationOptions.Operators"/>. Without a token and a peer id, nobody can use it.</summary>
public sealed class RaftOperatorOptions
{
    /// <summary>The operator's rights. There is no default.</summary>
    public OperatorRole? Role { get; set; }

    /// <summary>The operator's secret, of 16 to 1,024 characters. Default: none; an empty text is none too.</summary>
    /// <remarks>A placeholder that nothing has replaced, such as <c>${TOKEN}</c>, gives no access, and raises an alarm.</remarks>
    [Redact]
    public string? Token { get; set; }

    /// <summary>In place of a token: the id that <c>orleans-replication keygen</c> has printed. Default: none.</summary>
    public string? PeerId { get; set; }

    /// <summary>The token that gives access; null if it is empty or a placeholder.</summary>
    internal string? UsableToken => Token is [_, ..] && !Placeholders.StandsForSecret(Token) ? Token : null;

    /// <summary>Describes the entry without its token.</summary>
    public override string ToString() => $"{Role}, by {(UsableToken is null ? PeerId ?? "nothing" : "a token")}";
}
