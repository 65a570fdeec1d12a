/** The default theme, with a component that draws a Mermaid block in the reader's browser. */
import mermaidUrl from '@mermaid-js/tiny/dist/mermaid.tiny.js?url'
import { useData } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { h, onMounted, ref, watch } from 'vue'

let loading
let drawn = 0

function loadMermaid() {
  return (loading ??= new Promise((onload, onerror) => {
    const script = globalThis.document.createElement('script')
    globalThis.document.head.append(Object.assign(script, { src: mermaidUrl, onload, onerror }))
  }))
}

const Diagram = {
  props: ['source'],
  setup(props) {
    const { isDark } = useData()
    const svg = ref('')
    async function draw() {
      await loadMermaid()
      const { mermaid } = globalThis
      mermaid.initialize({
        startOnLoad: false,
        theme: isDark.value ? 'dark' : 'neutral',
        // Labels are measured outside the article, whose taller lines would cut off their ends.
        themeCSS: 'p { line-height: inherit; }',
      })
      svg.value = (await mermaid.render(`diagram-${drawn++}`, decodeURIComponent(props.source))).svg
    }
    onMounted(() => watch(isDark, draw, { immediate: true }))
    return () => h('div', { class: 'diagram', innerHTML: svg.value })
  },
}

export default {
  extends: DefaultTheme,
  enhanceApp: ({ app }) => app.component('Diagram', Diagram),
}
