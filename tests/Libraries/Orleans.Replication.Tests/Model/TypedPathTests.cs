using Orleans.Replication.Model;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Model;

public sealed class TypedPathTests : IDisposable
{
    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("~/silo")]
    [InlineData("$HOME/silo")]
    [InlineData("\"${HOME}/silo\"\r\n")]
    [InlineData("$(HOME)/$NAME ")]
    [InlineData("%USERPROFILE%/silo")]
    public void A_path_is_expanded_as_by_a_shell(string written) => Assert.Equal($"{_folder.Path}/silo", Resolve(written));

    [Theory]
    [InlineData("${UNSET}/silo", "UNSET is not set")]
    [InlineData("${NAME:-silo}", "placeholder")]
    [InlineData("/data/{{ name }}", "placeholder")]
    [InlineData("data  # checked", "comment")]
    [InlineData("--Orleans:Replication:Voters", "next argument")]
    [InlineData("~bob/silo", "in full")]
    [InlineData("file:///data", "of this machine")]
    [InlineData("data\temp", "control character")]
    public void A_path_with_an_unknown_meaning_is_refused(string written, string reason) =>
        Assert.Contains(reason, Assert.Throws<FormatException>(() => Resolve(written)).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("silo ")]
    [InlineData("silo\r")]
    [InlineData("$NAME")]
    [InlineData("${UNSET}")]
    public void A_folder_that_a_release_created_under_the_literal_name_stays_in_use(string name)
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows has no such names.");
        var written = $"{_folder.Path}/{name}";
        Directory.CreateDirectory($"{written}/groups");
        Directory.CreateDirectory($"{_folder.Path}/silo/groups");

        Assert.Equal(written, Resolve(written));
    }

    [Fact]
    public void An_empty_folder_with_the_literal_name_is_used_until_the_other_one_has_data()
    {
        var written = $"{_folder.Path}/$NAME";
        Directory.CreateDirectory(written);
        Assert.Equal(written, Resolve(written));

        Directory.CreateDirectory($"{_folder.Path}/silo/groups");
        Assert.Equal($"{_folder.Path}/silo", Resolve(written));
    }

    private string Resolve(string written) =>
        TypedPath.Resolve(written, name => name switch { "HOME" => _folder.Path, "NAME" => "silo", _ => null });
}
