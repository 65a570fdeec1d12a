/** The manual as a site. Its pages are the repository's Markdown, and its navigation is docs/README.md. */
import { existsSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { defineConfig, type DefaultTheme, type MarkdownRenderer } from 'vitepress'

const root = join(import.meta.dirname, '../..')
/** The Pages workflow sets both. Without a repository, a link to a source file is shown as text. */
const { SITE_BASE: base = '/', SITE_SOURCE_URL: sourceUrl } = process.env

const isPage = (path: string): boolean =>
  /^(?:(?:docs\/.+|bench\/|campaign\/)?[\w.-]+)\.md$/.test(path)
const toIndex = (path: string): string => path.replace(/README\.md/, 'index.md')

const read = (path: string): string => readFileSync(join(root, path), 'utf8')

/** The pages in a list of the page `from`, each with its own related pages. */
function listed(from: string, list: string): DefaultTheme.SidebarItem[] {
  return [...list.matchAll(/^- \[(.+?)\]\((.+?)\)/gm)].map(([, text = '', to = '']) => {
    const path = posix.join(posix.dirname(from), to)
    const [, related] = read(path).split('\n## Related pages\n')
    return {
      text,
      link: `/${toIndex(path)}`,
      ...(related !== undefined && { collapsed: true, items: listed(path, related) }),
    }
  })
}

/** One group for each section of the table of contents. */
function sidebar(): DefaultTheme.SidebarItem[] {
  const [, ...sections] = read('docs/README.md').split('\n## ')
  const groups = sections.map((section) => ({
    text: section.slice(0, section.indexOf('\n')),
    items: listed('docs/README.md', section),
  }))
  return [{ text: 'Overview', link: '/docs/' }, ...groups]
}

/** Links to files that are not pages lead to the repository. A missing file fails the build. */
function repositoryLinks(md: MarkdownRenderer): void {
  md.core.ruler.push('repository-links', ({ tokens, env }) => {
    const from = posix.dirname((env as { relativePath?: string }).relativePath ?? '')
    for (const inline of tokens.map(({ children }) => children ?? []))
      for (const [at, link] of inline.entries()) {
        const href = link.type === 'link_open' ? link.attrGet('href') : null
        if (href === null || /^(?:[a-z]+:|#)/.test(href)) continue
        const path = posix.join(from, href.split('#')[0] ?? '')
        if (!existsSync(join(root, path))) throw new Error(`dead link in ${from}: ${href}`)
        if (isPage(path)) link.attrSet('href', toIndex(href))
        else if (sourceUrl !== undefined) link.attrSet('href', `${sourceUrl}/${path}`)
        else
          for (const end of [link, inline.slice(at).find(({ type }) => type === 'link_close')])
            Object.assign(end ?? {}, { type: 'text', content: '' })
      }
  })
}

function diagrams(md: MarkdownRenderer): void {
  const { fence } = md.renderer.rules
  md.renderer.rules.fence = (tokens, at, ...rest) =>
    tokens[at]?.info === 'mermaid'
      ? `<Diagram source="${encodeURIComponent(tokens[at].content)}" />`
      : (fence?.(tokens, at, ...rest) ?? '')
}

export default defineConfig({
  title: 'Hookledger',
  description: 'Exactly-once fulfillment from payment webhooks, on PostgreSQL',
  base,
  srcDir: root,
  srcExclude: ['{.*,dist,examples,src,test,console,site}/**'],
  outDir: join(root, '.build/site'),
  cacheDir: join(root, '.build/site-cache'),
  rewrites: toIndex,
  markdown: {
    // GitHub's anchors, so that the same links work in both places.
    anchor: {
      slugify: (title) =>
        title
          .toLowerCase()
          .replace(/[^\p{L}\p{N}\s_-]/gu, '')
          .replace(/\s/g, '-'),
    },
    attrs: { disable: true },
    config: (md) => void md.use(repositoryLinks).use(diagrams),
  },
  themeConfig: {
    nav: [
      { text: 'Get started', link: '/docs/getting-started' },
      { text: 'API', link: '/docs/reference/api' },
      { text: 'Changelog', link: '/CHANGELOG' },
    ],
    sidebar: sidebar(),
    outline: [2, 3],
    search: { provider: 'local' },
  },
})
